"""A copy between two real registries keeps ids, overwrites nothing, and survives interruptions."""

import asyncio
import itertools

import pytest
import pytest_asyncio

from ottla.client.schemas.copy_plan import plan_copy
from ottla.client.schemas.copying import RegistryCopy
from ottla.client.schemas.errors import SchemaRegistryError, SchemaRegistryUnavailableError
from ottla.client.schemas.listing import SINGLE_REQUESTS_MAX, latest_versions
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.model import Reference, Schema, SchemaType
from ottla.model.registry import Code
from tests.broker.http.api.registry.served import served
from tests.client.schemas.fake_registry import FakeRegistry
from tests.common.schemas.examples import OPTIONAL, record

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

_NUMBERS = itertools.count()


class Watched(SchemaRegistry):
    """Calls ``on_change`` before each request that is not a GET."""

    def __init__(self, url, on_change):
        super().__init__(url)
        self._on_change = on_change

    async def request(self, method, path, body=None, **query):
        if method != "GET":
            self._on_change(method, path)
        return await super().request(method, path, body, **query)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def urls():
    async with served() as source, served() as target:
        yield [each.broker.addresses.schema_registry for each in (source, target)]


class Pair:
    """The subjects of one test in both registries."""

    def __init__(self, urls):
        self.source, self.target = map(SchemaRegistry, urls)
        self.target_url = urls[1]
        self.name = f"s{next(_NUMBERS)}-"

    async def fill(self):
        """Versions with a gap, a reference against the alphabet, soft deletions and settings."""
        source, money, order = self.source, f"{self.name}z/money", f"{self.name}order"
        own = self.name.strip("-")
        for fields in ({}, {"a": OPTIONAL}, {"a": OPTIONAL, "b": OPTIONAL}):
            await source.register(money, record("Money", **{own: "int"}, **fields))
        for version in (1, 3):
            uses = [Reference("Money", money, version)]
            await source.register(order, record(total="Money", references=uses))
        await source.delete_version(order, 1)
        await source.delete_version(money, 1)
        await source.delete_version(money, 2)
        await source.delete_version(money, 2, permanent=True)
        await source.set_compatibility("FULL", money)
        await source.set_mode("READONLY", money)

    async def plan(self, prefix=None):
        prefix = self.name if prefix is None else prefix
        return await plan_copy(self.source, self.target, prefix=prefix, progress=len)

    async def copy(self, target=None, prefix=None):
        plan = await self.plan(prefix)
        await RegistryCopy(target or self.target, plan, len).run()
        return plan

    async def state(self, registry):
        versions = await registry.request("GET", "/schemas", deleted=True, subjectPrefix=self.name)
        settings = (await registry.request("GET", "/settings"))["subjects"]
        return versions, {name: each for name, each in settings.items() if self.name in name}

    async def is_equal(self):
        return await self.state(self.source) == await self.state(self.target)

    async def importing(self):
        _, settings = await self.state(self.target)
        return [name for name, each in settings.items() if each.get("mode") == "IMPORT"]


@pytest_asyncio.fixture(loop_scope="module")
async def pair(urls):
    made = Pair(urls)
    await made.fill()
    return made


async def test_copy_equals_the_source_and_a_second_one_changes_nothing(pair):
    assert not (await pair.copy()).failures
    assert await pair.is_equal()

    changes = []
    await pair.copy(Watched(pair.target_url, lambda *request: changes.append(request)))
    assert changes == []


async def test_repeated_copy_adds_what_is_new_even_to_a_read_only_subject(pair):
    await pair.copy()
    money = f"{pair.name}z/money"
    await pair.source.set_mode("READWRITE", money)
    await pair.source.set_compatibility("NONE", money)
    await pair.source.register(money, record("Money", other="long"))
    await pair.source.set_mode("READONLY", money)
    await pair.source.delete_subject(f"{pair.name}order")

    await pair.copy()
    assert await pair.is_equal()


async def test_prefix_includes_the_subjects_that_are_referenced(pair):
    await pair.copy(prefix=f"{pair.name}order")
    assert await pair.is_equal()


@pytest.mark.parametrize("count", range(1, 19, 2))
async def test_cancelled_copy_leaves_no_import_mode_and_can_be_continued(pair, count):
    numbers = itertools.count(1)
    target = Watched(pair.target_url, lambda *_: next(numbers) == count and copying.cancel())
    copying = asyncio.create_task(pair.copy(target))
    with pytest.raises(asyncio.CancelledError):
        await copying
    assert await pair.importing() == []

    await pair.copy()
    assert await pair.is_equal()


async def test_lost_target_is_reported_and_the_next_copy_ends_the_import_mode(pair):
    def fail(method, path):
        if method == "DELETE" and path.startswith("/mode"):
            raise SchemaRegistryUnavailableError("it is down")

    with pytest.raises(SchemaRegistryError, match=r"it is down.*order may still be in the mode"):
        await pair.copy(Watched(pair.target_url, fail))
    assert await pair.importing()

    await pair.copy()
    assert await pair.is_equal()


async def put(registry, subject, schema, schema_id, version=1):
    await registry.set_mode("IMPORT", subject, force=True)
    await registry.register(subject, schema, schema_id=schema_id, version=version)
    await registry.set_mode(None, subject)


async def test_id_of_a_different_schema_is_a_conflict(pair):
    taken = await pair.source.version(f"{pair.name}z/money")
    await put(pair.target, f"other-{pair.name}", record(unrelated="int"), taken.id)

    (conflict,) = (await pair.plan()).conflicts
    assert conflict.startswith(f"id {taken.id} ")


async def test_same_id_and_version_with_a_different_schema_is_a_conflict(pair):
    taken = await pair.source.version(f"{pair.name}z/money")
    await put(pair.target, taken.subject, record(different="int"), taken.id, taken.version)

    (conflict,) = (await pair.plan()).conflicts
    assert "is a different schema" in conflict


async def test_same_schema_with_other_white_space_is_not_a_conflict(pair):
    taken = await pair.source.version(f"{pair.name}z/money")
    spaced = Schema(SchemaType.AVRO, taken.schema.text.replace(": ", " : "))
    await put(pair.target, taken.subject, spaced, taken.id, taken.version)

    assert not (await pair.copy()).failures


async def test_new_schemas_of_the_target_leave_a_gap_for_the_source(pair):
    plan = await pair.plan()
    await RegistryCopy(pair.target, plan, len).reserve_ids(500)
    assert await pair.target.register("later", record(later="int")) > plan.highest_id + 500


async def test_invalid_schema_and_context_are_reported_and_the_rest_is_copied(urls):
    class Foreign(FakeRegistry):
        """Its ids begin at 9,001, and it has neither levels nor modes."""

        def respond(self, method, path, body):
            if path.endswith("/versions"):
                return [1]
            found = super().respond(method, path, body)
            return {**found, "id": found["id"] + 9000} if isinstance(found, dict) else found

    pair = Pair(urls)
    with Foreign() as foreign:
        foreign.add(f"{pair.name}bad", '{"type": "unknown"}')
        foreign.add(f"{pair.name}good", '"int"')
        foreign.add(":.staging:orders", '"long"')
        pair.source = SchemaRegistry(foreign.url)
        context, invalid = (await pair.copy(prefix="")).failures

    assert "contexts are not supported" in context
    assert invalid.startswith(f"version 1 of {pair.name}bad: ")
    assert await pair.target.subjects(prefix=pair.name) == [f"{pair.name}good"]
    assert await pair.importing() == []


async def test_many_subjects_are_listed_even_without_a_request_for_all():
    with FakeRegistry() as fake:
        names = [f"t{number}" for number in range(SINGLE_REQUESTS_MAX + 1)]
        for name in names:
            fake.add(name, '"int"')
        found = await latest_versions(SchemaRegistry(fake.url), [*names, "deleted meanwhile"])
    assert [each.subject for each in found] == names


class Diverted(SchemaRegistry):
    """Gets a fixed response to the requests with one method and prefix."""

    def __init__(self, url, fake, method, prefix):
        super().__init__(url)
        self._other, self._method, self._prefix = SchemaRegistry(fake.url), method, prefix

    async def request(self, method, path, body=None, **query):
        is_diverted = method == self._method and path.startswith(self._prefix)
        return await (self._other if is_diverted else super()).request(method, path, body, **query)


@pytest.mark.parametrize(
    "failure", [(404, b"<html>"), (404, {"error_code": 404, "message": "Not Found"}), (405, b"")]
)
async def test_source_without_modes_is_copied(pair, urls, fake, failure):
    fake.failure, pair.source = failure, Diverted(urls[0], fake, "GET", "/mode")
    assert len((await pair.plan()).imports) == 4


@pytest.mark.parametrize(
    "failure", [(400, b""), (302, b""), (200, {}), (422, {"error_code": 42204, "message": "no"})]
)
async def test_mode_that_cannot_be_read_is_not_taken_for_no_mode(pair, urls, fake, failure):
    fake.failure, pair.source = failure, Diverted(urls[0], fake, "GET", "/mode")
    with pytest.raises(SchemaRegistryError):
        await pair.plan()


async def test_ids_that_cannot_be_reserved_fail_the_copy(pair, urls, fake):
    fake.failure, target = (400, b""), Diverted(urls[1], fake, "PUT", "/schemas/next-id")
    with pytest.raises(SchemaRegistryError, match="400"):
        await RegistryCopy(target, await pair.plan(), len).reserve_ids(1)


async def test_target_without_the_libraries_ends_the_copy_at_once(pair, urls, fake):
    fake.failure = 422, {"error_code": Code.LIBRARY_MISSING, "message": "install them"}
    target = Diverted(urls[1], fake, "POST", "/subjects")
    with pytest.raises(SchemaRegistryError, match="install them"):
        await RegistryCopy(target, await pair.plan(), len).run()
