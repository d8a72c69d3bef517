"""Creates an application's recorders from its environment."""

from eventsourcing.persistence import InfrastructureFactory, ProgrammingError
from eventsourcing.utils import Environment, EnvType, resolve_topic, strtobool

from ottla.client.profile import load_profile
from ottla.eventsourcing.recorders import (
    OttlaAggregateRecorder,
    OttlaApplicationRecorder,
    OttlaProcessRecorder,
    OttlaRecorder,
    OttlaTrackingRecorder,
)
from ottla.eventsourcing.topic import SNAPSHOT_SETTINGS, EventTopic, persistence_errors


class OttlaFactory(InfrastructureFactory[OttlaTrackingRecorder]):
    """Stores the application ``Shop`` in the topics ``Shop.events`` and ``Shop.snapshots``.

    It connects as the command line does, by ``OTTLA_BOOTSTRAP``, ``OTTLA_PROFILE`` and the like.
    ``OTTLA_TOPIC_PREFIX`` precedes the topics' names. With ``CREATE_TABLE=no``, they must exist.
    A variable such as ``SHOP_OTTLA_BOOTSTRAP`` applies to one application.
    """

    def __init__(self, env: Environment | EnvType | None) -> None:
        super().__init__(env)
        self._topics: list[EventTopic] = []

    def aggregate_recorder(self, purpose: str = "events") -> OttlaAggregateRecorder:
        return OttlaAggregateRecorder(self._open(purpose))

    def application_recorder(self) -> OttlaApplicationRecorder:
        kind = self._class_in(self.APPLICATION_RECORDER_TOPIC, OttlaApplicationRecorder)
        return kind(self._open("events"))

    def process_recorder(self) -> OttlaProcessRecorder:
        kind = self._class_in(self.PROCESS_RECORDER_TOPIC, OttlaProcessRecorder)
        return kind(self._open("events"))

    def tracking_recorder(
        self, tracking_recorder_class: type[OttlaTrackingRecorder] | None = None
    ) -> OttlaTrackingRecorder:
        kind = self._class_in(
            self.TRACKING_RECORDER_TOPIC, OttlaTrackingRecorder, given=tracking_recorder_class
        )
        return kind(self._open("tracking"))

    def close(self) -> None:
        while self._topics:
            self._topics.pop().close()

    def _class_in[Recorder: OttlaRecorder](
        self, variable: str, base: type[Recorder], given: type[Recorder] | None = None
    ) -> type[Recorder]:
        path = self.env.get(variable)
        kind: type[Recorder] = given or (resolve_topic(path) if path else base)
        if not issubclass(kind, base):
            raise ProgrammingError(
                f"{kind.__name__} is not a subclass of {base.__name__}; derive it from that class, "
                f"or set {self.env.create_keys(self.PERSISTENCE_MODULE)[0]} to its own module"
            )
        return kind

    def _open(self, purpose: str) -> EventTopic:
        name = f"{self.env.get('OTTLA_TOPIC_PREFIX', '')}{self.env.name or 'stored'}.{purpose}"
        with persistence_errors():
            topic = EventTopic(name, load_profile(environment=self.env).options())
            self._topics.append(topic)
            topic.prepare(
                SNAPSHOT_SETTINGS if purpose == "snapshots" else {},
                may_create=strtobool(self.env.get("CREATE_TABLE") or "yes"),
            )
        return topic
