"""What a channel asks of the cluster. A request is performed in its process or in the relay."""

from msgspec import Struct

from ottla.celery._internal.names import Stream


class _Request(Struct, frozen=True, tag=True, array_like=True):
    pass


class ToQueue(_Request, frozen=True):
    """A message for one priority step of a queue."""

    queue: str
    value: bytes
    step: int = 0
    due_ms: int | None = None
    task_id: str | None = None
    is_from_task: bool = False
    """Whether a running task sends it, for example as the next step of its chain."""
    header: tuple[str, bytes] | None = None
    """The address of the task's result."""


class ToStream(_Request, frozen=True):
    """A transient message. Readers select it by its key."""

    stream: Stream
    key: str
    value: bytes
    origins: tuple[bytes, ...] = ()
    """Those of the tasks that it reports on."""


Outgoing = ToQueue | ToStream


class Ping(_Request, frozen=True):
    """Fail unless a broker responds."""


class Publish(_Request, frozen=True):
    """Return when all messages are replicated."""

    messages: list[Outgoing]
    is_optional: bool = False
    """Whether to return earlier if a full disk rejects them, so that a worker can start."""


class Post(_Request, frozen=True):
    """Send a message, or drop it with a warning. A worker does not wait for it."""

    message: ToStream


class Bind(_Request, frozen=True):
    """Store a binding, or remove it if the type is ``None``."""

    exchange: str
    routing_key: str
    queue: str
    exchange_type: str | None
    is_optional: bool = False
    """Whether to return the error of a full disk, so that a worker can start."""


class ListBindings(_Request, frozen=True):
    """Return the exchange, routing key, queue and type of all bindings, or of an exchange's."""

    exchange: str | None = None


class Exists(_Request, frozen=True):
    """Return whether a queue exists."""

    queue: str
    creates: bool = False


class CountMessages(_Request, frozen=True):
    """Return how many messages wait in a queue."""

    queue: str


class CountConsumers(_Request, frozen=True):
    """Return how many channels consume a queue."""

    queue: str


class Purge(_Request, frozen=True):
    """Remove a queue's waiting messages, and return their number."""

    queue: str


class FindEnd(_Request, frozen=True):
    """Return the offset of a stream's next message."""

    stream: Stream


class OpenReplies(_Request, frozen=True):
    """Keep the messages with this key from now on, and return how many there are."""

    stream: Stream
    key: str


class TakeReply(_Request, frozen=True):
    """Remove and return the oldest kept message, or ``None``."""

    stream: Stream
    key: str


class ReturnReply(_Request, frozen=True):
    """Undo a :class:`TakeReply`."""

    message: ToStream


class CloseReplies(_Request, frozen=True):
    """Undo an :class:`OpenReplies`, and return how many messages that discards."""

    stream: Stream
    key: str


class IsErased(_Request, frozen=True):
    """Return whether an erasure has selected the job with this origin."""

    origin: bytes


ReplyRequest = OpenReplies | TakeReply | ReturnReply | CloseReplies
"""Only the relay performs these."""

AdminRequest = (
    Bind | ListBindings | Exists | CountMessages | CountConsumers | Purge | FindEnd | IsErased
)

ClusterRequest = Ping | Publish | Post | AdminRequest

Request = ClusterRequest | ReplyRequest
