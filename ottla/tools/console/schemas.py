"""Pages of the schema registry: subjects, and one subject with its versions and their differences.

The cluster's registry applies the viewer's rights. Another registry knows only the console's own
credentials, so these pages show it only to users who may describe the cluster.
"""

from typing import Final
from uuid import UUID

from starlette.responses import Response

from ottla.client.schemas.errors import SchemaNotFoundError
from ottla.client.schemas.listing import latest_versions, summaries, version_numbers
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.model import SchemaType
from ottla.model.errors import InvalidRequestError
from ottla.model.registry import NUMBER_MAX
from ottla.tools.console.pace import Pacer
from ottla.tools.console.page import Page, number_in

ROWS: Final = 50
VERSIONS_SHOWN: Final = 10

_ENDINGS: Final = {SchemaType.AVRO: "avsc", SchemaType.PROTOBUF: "proto", SchemaType.JSON: "json"}


async def subjects_page(page: Page) -> Response:
    """List subjects, or show the one that the address names."""
    if name := page.request.query_params.get("name"):  # a name that a path cannot hold
        return await _subject_page(page, name)
    registry = await _registry(page)
    asked = {"find": page.asked("find"), "deleted": page.asked("deleted")}
    everything = await registry.subjects(deleted=True) if asked["deleted"] else []
    listed = await registry.subjects()
    live, find = set(listed), asked["find"].lower()
    known = dict.fromkeys([*everything, *listed])  # nearly in order, which makes sorting cheap
    names = sorted(await Pacer().collect(each for each in known if find in each.lower()))
    skip = page.asked_number("skip", 0, most=len(names))
    shown = names[skip : skip + ROWS]
    rows = await latest_versions(registry, [each for each in shown if each in live])
    gone = await latest_versions(
        registry, [each for each in shown if each not in live], deleted=True
    )
    return await page.render(
        "subjects.html",
        rows=sorted(rows + gone, key=lambda each: each.subject),
        live=live,
        count=len(names),
        skip=skip,
        pages=page.pages(("subjects",), asked, skip=skip, rows=ROWS, count=len(names)),
        asked=asked,
        level=await registry.compatibility() if names else None,
        other_url=await page.clients.other_registry_url(),
    )


async def subject_page(page: Page) -> Response:
    """Show one version of a subject, and how it differs from another."""
    return await _subject_page(page, page.path("subject"))


async def _subject_page(page: Page, subject: str) -> Response:
    registry = await _registry(page)
    numbers = await version_numbers(registry, subject)
    live = [number for number, is_deleted in numbers.items() if not is_deleted]
    number = page.asked_number("version", max(live or numbers, default=1), most=NUMBER_MAX)
    version = await registry.version(subject, number, deleted=True)
    earlier = [each for each in (live if number in live else numbers) if each < number]
    other = page.asked_number("compare", max(earlier, default=0), most=NUMBER_MAX)
    changes = None
    if other:
        before = await registry.version(subject, other, deleted=True)
        changes = await page.clients.worker.changes(before.schema, version.schema)
    newest_first = list(reversed(numbers))
    position = newest_first.index(number) if number in numbers else 0
    skip = page.asked_number("skip", position - position % VERSIONS_SHOWN, most=len(numbers))
    listed = [(subject, each) for each in newest_first[skip : skip + VERSIONS_SHOWN]]
    asked = {"version": str(number), "compare": page.asked("compare")}
    own_level = await registry.compatibility(subject)
    return await page.render(
        "subject.html",
        subject=subject,
        version=version,
        schema=version.schema,
        shown=await page.clients.worker.shown_schema(version.schema),
        other=other,
        changes=changes,
        rows=await summaries(registry, listed, deleted=True),
        numbers=numbers,
        latest=max(live, default=0),
        skip=skip,
        pages=page.pages(
            ("subjects", subject), asked, skip=skip, rows=VERSIONS_SHOWN, count=len(numbers)
        ),
        level=own_level or await registry.compatibility(),
        is_own_level=own_level is not None,
    )


async def schema_page(page: Page) -> Response:
    """Show the schema that a record names, or with ``download`` send its text."""
    registry, schema_id = await _registry(page), _schema_id(page.path("schema"))
    schema = await registry.schema(schema_id)
    if page.asked("download"):
        name = f"schema-{schema_id}.{_ENDINGS[schema.type]}"
        return Response(
            schema.text,
            media_type="application/octet-stream",
            headers={"Content-Disposition": f'attachment; filename="{name}"'},
        )
    uses = [] if isinstance(schema_id, UUID) else await registry.uses(schema_id, deleted=True)
    return await page.render(
        "schema.html",
        schema_id=schema_id,
        schema=schema,
        shown=await page.clients.worker.shown_schema(schema),
        uses=uses[:ROWS],
        more_uses=len(uses) - ROWS,
    )


async def _registry(page: Page) -> SchemaRegistry:
    viewer = await page.viewer()
    if await page.clients.other_registry_url():
        await viewer.admin.describe_quorum()  # needs the same right
    return viewer.registry


def _schema_id(text: str) -> int | UUID:
    try:
        return number_in("the id", text)
    except InvalidRequestError:
        try:
            return UUID(text)
        except ValueError:
            raise SchemaNotFoundError(f"{text!r} is not the id of a schema") from None
