"""Reads by key and conditional appends, without an event loop of the application.

The methods of :class:`ottla.client.Keys` run in the caller, and so do its serializers. Only their
requests run on a loop, which the callers drive (:mod:`ottla.client.sockets`). So there is no thread
and no grpcio, and the client works under gevent and uWSGI, and on both sides of a fork.
"""

import weakref
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from functools import partial, wraps
from typing import TYPE_CHECKING, Any, Concatenate, Self, Unpack, overload

from ottla.client.blocking.client import connection_attempts
from ottla.client.errors import DeliveryTimeoutError
from ottla.client.keys.keys import Keys as AsyncKeys
from ottla.client.keys.session import KeysSession
from ottla.client.keys.settings import KeysOptions, UntypedKeysOptions
from ottla.client.record_types import Generic, Key, Value
from ottla.client.settings import BOOTSTRAP_DEFAULT
from ottla.client.sockets.local_client import LocalClient
from ottla.model.keys import LISTED_KEYS_MAX, unknown_outcome

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import Unspecified


class _InCaller(AsyncKeys):
    """A client for keys whose coroutines block, and never suspend."""

    def __init__(self, topic: str, servers: str | Iterable[str], options: KeysOptions) -> None:
        super().__init__(topic, servers, **options)
        new_session = partial(KeysSession, topic, self._settings, contract=self._contract)
        self._local = LocalClient(new_session)
        self._is_used = False
        weakref.finalize(self, self._local.stop).atexit = False

    async def stop(self) -> None:
        was_stopped, self._is_stopped = self._is_stopped, True
        try:
            if self._is_used and not was_stopped:
                self._local.call(KeysSession.stop)
        finally:
            self._local.stop()

    async def _run[T](self, work: Callable[..., Awaitable[T]], *arguments: object) -> T:
        self._is_used = True
        attempts = connection_attempts()
        while True:
            next(attempts)
            self._check_open()
            try:
                return self._local.call(work, *arguments)
            except DeliveryTimeoutError:  # The session was replaced, so a read begins again.
                if work is KeysSession.append:
                    raise unknown_outcome("the client was interrupted in another thread") from None


def _blocking[K, V, **P, T](
    method: Callable[Concatenate[AsyncKeys[K, V], P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Keys[K, V], P], T]:
    @wraps(method, assigned=("__name__", "__qualname__", "__doc__"))
    def call(self: Keys, /, *arguments: P.args, **options: P.kwargs) -> T:
        try:
            getattr(self._behind, method.__name__)(*arguments, **options).send(None)
        except StopIteration as end:
            result: T = end.value
            return result
        raise AssertionError(f"{method.__name__} has suspended")

    return call


class Keys(Generic[Key, Value]):
    """:class:`ottla.client.Keys` with blocking methods, and the same arguments and guarantees.

    Any number of threads or greenlets may call it at a time. Ctrl-C interrupts a call and leaves
    the client usable; an interrupted append may be written.
    """

    @overload
    def __init__(
        self: Keys[Any, Any],
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: Unspecified = None,
        value_type: Unspecified = None,
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: TypeForm[Key],
        value_type: Unspecified = None,
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: Unspecified = None,
        value_type: TypeForm[Value],
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: TypeForm[Key],
        value_type: TypeForm[Value],
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[KeysOptions],
    ) -> None: ...

    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[KeysOptions],
    ) -> None:
        self._behind = _InCaller(topic, bootstrap_servers, options)

    start = _blocking(AsyncKeys.start)
    stop = close = _blocking(AsyncKeys.stop)
    get = _blocking(AsyncKeys[Key, Value].get)
    get_many = _blocking(AsyncKeys[Key, Value].get_many)
    history = _blocking(AsyncKeys[Key, Value].history)
    wait = _blocking(AsyncKeys[Key, Value].wait)
    wait_any = _blocking(AsyncKeys[Key, Value].wait_any)
    list_keys = _blocking(AsyncKeys[Key, Value].list_keys)
    partition_for = _blocking(AsyncKeys.partition_for)
    append = _blocking(AsyncKeys.append)
    put = _blocking(AsyncKeys.put)
    delete = _blocking(AsyncKeys.delete)
    append_many = _blocking(AsyncKeys.append_many)

    def iter_keys(self) -> Iterator[Key]:
        """Yield the keys of all pages of :meth:`list_keys`."""
        cursor = None
        while True:
            page = self.list_keys(cursor=cursor, limit=LISTED_KEYS_MAX)
            yield from page.keys
            if (cursor := page.cursor) is None:
                return

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
