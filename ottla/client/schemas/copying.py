"""Applies a :class:`~ottla.client.schemas.copy_plan.CopyPlan` to the target.

Choosing ids needs the mode ``IMPORT``, in which producers cannot register schemas. So only the
subjects that are being written have it, and they get their final mode even if the copy fails or is
cancelled. If the process is killed, the next plan finds those subjects.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

from ottla.client.schemas.copy_plan import CopyPlan, in_reference_order
from ottla.client.schemas.errors import (
    SchemaNotFoundError,
    SchemaRegistryAccessError,
    SchemaRegistryError,
    SchemaRegistryUnavailableError,
    UnknownRouteError,
)
from ottla.client.schemas.listing import CONCURRENT_REQUESTS_MAX
from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.futures import shield
from ottla.model.errors import OttlaError
from ottla.model.registry import IMPORT, NUMBER_MAX, Code
from ottla.model.wording import named

MODE_ATTEMPTS_MAX: Final = 3
"""The client does not repeat a DELETE whose response was lost, but that of a mode is harmless."""

_FATAL: Final = (SchemaRegistryUnavailableError, SchemaRegistryAccessError)


class RegistryCopy:
    """One copy. A version that the target rejects is added to the plan's ``failures``."""

    def __init__(
        self, target: SchemaRegistry, plan: CopyPlan, progress: Callable[[str], None]
    ) -> None:
        assert not plan.conflicts
        self._target = target
        self._plan = plan
        self._progress = progress
        self._importing: set[str] = set()
        self._visited: set[str] = set()
        self._rejected: set[tuple[str, int]] = set()
        self.imported_count = 0
        self.deleted_count = 0

    async def reserve_ids(self, gap: int) -> int | None:
        """Keep new schemas of the target from taking the source's ids, and ``gap`` further ones.

        Return the target's next id; ``None`` if it is not Ottla, and cannot reserve ids.
        """
        body = {"nextId": min(self._plan.highest_id + 1 + gap, NUMBER_MAX)}
        try:
            return int((await self._target.request("PUT", "/schemas/next-id", body))["nextId"])
        except UnknownRouteError:
            return None

    async def run(self) -> None:
        """Import, delete, and change the settings."""
        plan = self._plan
        imports, deletions = in_reference_order(plan.imports), in_reference_order(plan.deletions)
        try:
            for versions in imports:
                await self._change(versions, self._import)
            for versions in reversed(deletions):  # a version is in use until its referrers are gone
                await self._change(versions, self._delete)
            # Last, because deleting a subject's last version may remove its level.
            subjects = {*filter(None, plan.levels), *(set(plan.mode_changes) - self._visited)}
            await for_each(sorted(subjects), self._configure, at_once=CONCURRENT_REQUESTS_MAX)
            if None in plan.levels:
                await self._target.set_compatibility(plan.levels[None])
        except OttlaError as error:
            self._check_modes(f" ({error})")
            raise
        except asyncio.CancelledError:
            self._check_modes()
            raise
        self._check_modes()

    def _check_modes(self, cause: str = "") -> None:
        if self._importing:
            raise SchemaRegistryError(
                f"the copy is incomplete{cause}, and {named(sorted(self._importing))} may still be "
                "in the mode IMPORT, which rejects new schemas; repeat the copy"
            )

    async def _change(
        self,
        versions: Iterable[RegisteredSchema],
        change: Callable[[RegisteredSchema], Awaitable[None]],
    ) -> None:
        by_subject: dict[str, list[RegisteredSchema]] = defaultdict(list)
        for each in versions:
            if (each.subject, each.version) not in self._rejected:
                by_subject[each.subject].append(each)

        async def change_subject(subject: str) -> None:
            async with self._noting_rejection(subject), self._import_mode(subject):
                for each in by_subject[subject]:
                    async with self._noting_rejection(f"version {each.version} of {subject}"):
                        await change(each)

        await for_each(by_subject, change_subject, at_once=CONCURRENT_REQUESTS_MAX)

    async def _import(self, version: RegisteredSchema) -> None:
        key = version.subject, version.version
        self._rejected.add(key)
        given_id = await self._target.register(
            version.subject,
            version.schema,
            schema_id=version.id,
            version=version.version,
            guid=version.guid,
        )
        if given_id != version.id:
            raise SchemaRegistryError(f"the target gave it id {given_id} instead of {version.id}")
        self._rejected.remove(key)
        self.imported_count += 1

    async def _delete(self, version: RegisteredSchema) -> None:
        await self._target.delete_version(version.subject, version.version)
        self.deleted_count += 1

    async def _configure(self, subject: str) -> None:
        # The level of a read-only subject cannot be changed either.
        async with self._noting_rejection(subject), self._import_mode(subject):
            if subject in self._plan.levels:
                await self._target.set_compatibility(self._plan.levels[subject], subject)

    @asynccontextmanager
    async def _noting_rejection(self, what: str) -> AsyncIterator[None]:
        try:
            yield
        except SchemaRegistryError as error:
            if isinstance(error, _FATAL) or error.error_code == Code.LIBRARY_MISSING:
                raise
            self._plan.failures.append(f"{what}: {error}")

    @asynccontextmanager
    async def _import_mode(self, subject: str) -> AsyncIterator[None]:
        self._progress(f"copying {subject}")
        self._visited.add(subject)
        try:
            await _completed(self._enter_import_mode(subject))
            yield
        finally:
            if subject in self._importing:
                await _completed(self._leave_import_mode(subject))

    async def _enter_import_mode(self, subject: str) -> None:
        self._importing.add(subject)
        try:
            await self._target.set_mode(IMPORT, subject, force=True)
        except OttlaError as error:
            if not error.retriable:  # otherwise the request may have been applied
                self._importing.remove(subject)
            raise

    async def _leave_import_mode(self, subject: str) -> None:
        for attempts_left in reversed(range(MODE_ATTEMPTS_MAX)):
            try:
                with suppress(SchemaNotFoundError):
                    await self._target.set_mode(self._plan.modes[subject], subject)
            except SchemaRegistryUnavailableError:
                if not attempts_left:
                    raise
            else:
                self._importing.remove(subject)
                return


async def _completed(request: Coroutine[Any, Any, None]) -> None:
    """Finish a request even if cancelled; an abandoned one could overtake the next."""
    task = asyncio.create_task(request)
    try:
        await shield(task)
    except asyncio.CancelledError:
        with suppress(OttlaError):
            await task
        raise
