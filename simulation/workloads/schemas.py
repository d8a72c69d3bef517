"""Clients that register, read and delete schemas at random brokers, and the checks of the history.

===========================  =====================================================================
``SchemaIdIsUnique``         an id never means two schemas, even after a permanent deletion
``SchemaIsKnownEverywhere``  once a registration is acknowledged, no broker reports it as missing
``SchemaIsKept``             every broker has each acknowledged version, with its id
``VersionsAreCompatible``    each version is compatible with its predecessor, despite races
===========================  =====================================================================
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import pairwise
from typing import Final

from ottla.cluster.api.schemas import RegisteredSchema, SchemaService, SubjectVersion
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.common.schemas.model import Schema, SchemaType
from ottla.controller.requests import NewTopic, Request
from ottla.model.errors import RetriableError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.registry import Code, Registry, RegistryError
from simulation.machines.schema_checker import generation_of
from simulation.workloads.clients.conversation import AskRegistry
from simulation.workloads.clients.producers_consumers import CALL_TIMEOUT_MS, Client
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation, World

SUBJECTS: Final = ("orders-value", "payments-value")
CLIENTS: Final = 3


class NeverCatchesUp(MetadataCatchUp):
    """A planted bug; see :mod:`simulation.faults.planted.catalogue`."""

    async def wait(self, timeout_ms: int = 0) -> None:
        """Take this broker's metadata for the latest."""


class _History:
    """What any client was told."""

    def __init__(self) -> None:
        self.texts: dict[int, str] = {}
        self.versions: dict[tuple[str, int], int] = {}
        self.latest = dict.fromkeys(SUBJECTS, 0)

    def note_schema(self, registered: RegisteredSchema) -> None:
        schema_id, text = registered.schema_id, registered.content.text
        if (known := self.texts.setdefault(schema_id, text)) != text:
            raise Violation("SchemaIdIsUnique", f"id {schema_id} is {known} and {text}")

    def note_version(self, seen: SubjectVersion) -> None:
        self.note_schema(seen.registered)
        place, schema_id = (seen.subject, seen.version), seen.registered.schema_id
        if (known := self.versions.setdefault(place, schema_id)) != schema_id:
            raise Violation("SchemaIsKept", f"{place} has the ids {known} and {schema_id}")
        self.latest[seen.subject] = max(self.latest[seen.subject], seen.version)

    def next_generation(self, subject: str) -> int:
        schema_id = self.versions.get((subject, self.latest[subject]))
        return 1 if schema_id is None else generation_of(self.texts[schema_id]) + 1


class _RegistryClient(Client):
    """Has one request in flight, each at a broker of its own choice."""

    def __init__(self, world: World, site: Site, history: _History) -> None:
        super().__init__(world, site.network, next(site.numbers), site.brokers)
        self._history = history
        self._scratch_count = 0

    def start(self) -> None:
        act = self._churn if self.world.chance(1 / 4) else self._evolve
        self.after(self.world.between(1, 200), "schema request", act)

    def _ask(
        self, of: Callable[[SchemaService], Awaitable[object]], then: Callable[[object], None]
    ) -> None:
        def replied(answer: object | None) -> None:
            if answer is None or isinstance(answer, RetriableError):
                self.start()
            else:
                then(answer)

        broker = self.world.random.choice(self._brokers)
        self._network.call(
            self, broker, AskRegistry(of), replied=replied, timeout_ms=CALL_TIMEOUT_MS
        )

    def _evolve(self) -> None:
        """Register the next generation. Other clients try the same, or another schema."""
        subject = self.world.random.choice(SUBJECTS)
        text = f"{self._history.next_generation(subject)}/{self.world.between(1, 3)}"
        schema = Schema(SchemaType.AVRO, text)

        def registered(answer: object) -> None:
            if isinstance(answer, RegistryError) and answer.error_code is Code.INCOMPATIBLE:
                self.world.counts["incompatible schemas"] += 1
                self._ask(lambda service: service.version(subject), self._read)
                return
            assert isinstance(answer, SubjectVersion), answer
            if answer.registered.content.text != text:
                raise Violation("SchemaIdIsUnique", f"{text} was registered as {answer}")
            self._history.note_version(answer)
            schema_id = answer.registered.schema_id
            self._ask(lambda service: service.schema(schema_id), self._read)

        self._ask(lambda service: service.register(subject, schema), registered)

    def _read(self, answer: object) -> None:
        if isinstance(answer, SubjectVersion):
            self._history.note_version(answer)
        elif isinstance(answer, RegisteredSchema):
            self._history.note_schema(answer)
        else:
            raise Violation("SchemaIsKnownEverywhere", f"{self.name} is told: {answer}")
        self.start()

    def _churn(self) -> None:
        """Register a schema and delete it permanently, which must not free its id."""
        self._scratch_count += 1
        subject = f"scratch-{self.number}-{self._scratch_count}"
        schema = Schema(SchemaType.AVRO, f"0/{subject}")

        def registered(answer: object) -> None:
            assert isinstance(answer, SubjectVersion), answer
            self._history.note_schema(answer.registered)
            self._ask(lambda service: service.delete(subject), hidden)

        def hidden(answer: object) -> None:
            if answer != (1,):
                raise Violation("SchemaIsKept", f"deleting {subject} results in {answer}")
            self._ask(lambda service: service.delete(subject, permanent=True), removed)

        def removed(answer: object) -> None:
            self.world.counts["retired schema ids"] += answer == (1,)
            self.start()

        self._ask(lambda service: service.register(subject, schema), registered)


class SchemaWorkload:
    """See :class:`.ServiceWorkload`."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self.topics: Sequence[NewTopic] = ()
        self.requests: Sequence[Request] = ()
        self._history = _History()
        self._clients: list[_RegistryClient] = []

    def start(self, site: Site) -> None:
        world = self._plan.world
        self._clients = [_RegistryClient(world, site, self._history) for _ in range(CLIENTS)]
        for client in self._clients:
            client.start()

    def end(self) -> None:
        self.close()

    def missing(self) -> str | None:
        first, *others = self._registries()
        is_equal = all(each == first for each in others)
        return None if is_equal else "the brokers have different schemas"

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        del values
        for registry in self._registries():
            for (subject, number), schema_id in self._history.versions.items():
                found = registry.subject(subject).find(number)
                if found is None or found.schema_id != schema_id:
                    raise Violation("SchemaIsKept", f"{subject} {number} is {found}")
            for schema_id in sorted(registry.schemas):
                self._history.note_schema(RegisteredSchema(schema_id, registry.schemas[schema_id]))
            for subject in SUBJECTS:
                versions = registry.subject(subject).versions
                texts = [registry.schemas[each.schema_id].text for each in versions]
                if any(old >= new for old, new in pairwise(map(generation_of, texts))):
                    raise Violation("VersionsAreCompatible", f"{subject} has {texts}")
        self._plan.world.counts["schema versions"] += len(self._history.versions)

    def close(self) -> None:
        for client in self._clients:
            client.die()
        self._clients = []

    def _registries(self) -> list[Registry]:
        return [
            machine.process.broker.wired.control.metadata.image.registry
            for machine in self._plan.machines
            if machine.process is not None and machine.process.started
        ]
