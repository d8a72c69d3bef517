"""Calls the application's function for a delivery, and turns what happens into an outcome.

| the function                | outcome                                                    |
| --------------------------- | ---------------------------------------------------------- |
| returns                     | accepted                                                   |
| raises                      | released, with the exception as the cause                  |
| exceeds its time limit      | released, with a ``TimeoutError`` as the cause             |
| calls ``retry``, ``reject`` | as it asked                                                |
| cannot get a decoded value  | rejected without being called, because no retry would help |
| cannot get the schema yet   | returned without being called, which uses no attempt       |
"""

import asyncio
import inspect
import logging
import os
import re
import sys
import traceback
from annotationlib import Format, ForwardRef
from collections.abc import Callable
from concurrent.futures import CancelledError
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from types import SimpleNamespace
from typing import Any, Final, NoReturn, Union, get_args, get_origin, get_type_hints

from ottla.client.clock import monotonic_ms
from ottla.client.consumer.rejections import REPEAT_MS
from ottla.client.schemas.reading import SchemaLookups, SchemaPendingError, TypedReader
from ottla.client.serialization import deserializer_for
from ottla.client.settings import WorkerSettings
from ottla.client.tracing import client_spans
from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, Outcome, rejected, released
from ottla.client.worker.job import Job, JobEnded, chosen_outcome
from ottla.client.worker.time_limit import TimeLimit
from ottla.common.record.builder import Headers
from ottla.common.schemas.codec.framing import SchemaId
from ottla.model.errors import InvalidConfigError, OttlaError

JobFunction = Callable[[Any], object] | Callable[[Any, Job], object]
"""Takes a record's value and, optionally, the job. It may be a coroutine function."""

SCHEMA_WAIT_S: Final = 2.0
"""How long a job waits for its schema. Then it is returned, so another worker can take it."""

_PART_CHARACTERS_MAX: Final = 500
"""Of each frame and each message in a traceback."""

_POSITIONAL: Final = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
_JOB: Final = re.compile(r"(None \| |(\w+\.)*Optional\[)?(\w+\.)*Job(\]| \| None)?")
_UNTRACED: Final = nullcontext()

_log = logging.getLogger(__name__)


class Handler:
    """See above. Raises :exc:`TypeError` or :exc:`InvalidConfigError` for an unusable function."""

    def __init__(
        self,
        function: JobFunction,
        queue: str,
        settings: WorkerSettings,
        crashed: Callable[[OttlaError], None] = lambda _: None,
    ) -> None:
        target = _target(function)
        if inspect.isgeneratorfunction(target) or inspect.isasyncgenfunction(target):
            raise TypeError(f"{_name(target)} is a generator, so calling it would not run the job")
        self.is_async = inspect.iscoroutinefunction(target)
        self._function: Callable[..., Any] = function
        if (limit_ms := settings.time_limit_ms) is not None:
            limit = TimeLimit(
                function, limit_ms, slots=settings.slots, left=self._left, crashed=crashed
            )
            self._function = limit.call_async if self.is_async else limit.call
        value, self._takes_job = _parameters(function)
        self._lookups = SchemaLookups(settings)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._decode: Callable[[bytes, Headers, str], Any] | None = None
        if (own := settings.value_deserializer) is not None:
            self._decode = lambda content, *_: own(content)
        else:
            kind, name = settings.value_type, "value_type"
            if kind is None:
                kind = _annotation(target, value)
                name = f"the annotation of {_name(target)}'s first parameter"
            if (plain := deserializer_for(kind, name)) is not None:
                self._decode = TypedReader(kind, "value", plain, self._lookups)
        self._next_warning_ms = 0.0
        self._pid = os.getpid()
        self._spans = client_spans(settings.client_id, settings.group_id or queue)

    @property
    def is_in_child(self) -> bool:
        """Whether this process is a fork of the worker's."""
        return os.getpid() != self._pid

    def start(self) -> None:
        """Load schemas on the running event loop from now on."""
        self._pid = os.getpid()
        self._loop = asyncio.get_running_loop()

    async def stop(self) -> None:
        """Stop loading schemas."""
        self._loop = None
        await self._lookups.stop()

    def run(self, delivery: Delivery) -> Outcome:
        """Run a job on this thread."""
        try:
            arguments = self._arguments(delivery)
        except SchemaPendingError as pending:
            return self.run(delivery) if self._wait_for_schema(pending.schema_id) else RETURNED
        if isinstance(arguments, Outcome):
            return arguments
        try:
            with self._span(delivery):
                _check_finished(self._function(*arguments))
        except BaseException as error:  # noqa: BLE001 -- even sys.exit() fails only the job
            return self._ended(delivery, arguments, error)
        return self._ended(delivery, arguments, None)

    async def run_async(self, delivery: Delivery) -> Outcome:
        """Run a job in the current task."""
        try:
            arguments = self._arguments(delivery)
        except SchemaPendingError as pending:
            is_loaded = await self._load_schema(pending.schema_id)
            return await self.run_async(delivery) if is_loaded else RETURNED
        if isinstance(arguments, Outcome):
            return arguments
        try:
            with self._span(delivery):
                await self._function(*arguments)
        except KeyboardInterrupt, GeneratorExit:
            raise
        except BaseException as error:
            if isinstance(error, asyncio.CancelledError) and _is_cancelling():
                raise
            return self._ended(delivery, arguments, error)
        return self._ended(delivery, arguments, None)

    def _ended(
        self, delivery: Delivery, arguments: list[Any], error: BaseException | None
    ) -> Outcome:
        self._left(error)
        return _outcome(delivery, arguments, error)

    def _left(self, error: BaseException | None) -> None:
        if self.is_in_child:
            _exit_child(error)

    def _wait_for_schema(self, schema_id: SchemaId) -> bool:
        if (loop := self._loop) is not None:
            with suppress(RuntimeError, TimeoutError, CancelledError):  # the worker has stopped
                loading = asyncio.run_coroutine_threadsafe(self._load_schema(schema_id), loop)
                return loading.result(2 * SCHEMA_WAIT_S)
        return False

    async def _load_schema(self, schema_id: SchemaId) -> bool:
        """Return whether the look-up has finished. Otherwise take ``SCHEMA_WAIT_S``."""
        with suppress(TimeoutError):
            async with asyncio.timeout(SCHEMA_WAIT_S):
                try:
                    await self._lookups.load(schema_id)
                except OttlaError as error:
                    if monotonic_ms() >= self._next_warning_ms:
                        self._next_warning_ms = monotonic_ms() + REPEAT_MS
                        _log.warning("jobs wait for schema %s: %s", schema_id, error)
                    await asyncio.sleep(SCHEMA_WAIT_S)
                else:
                    return True
        return False

    def _arguments(self, delivery: Delivery) -> list[Any] | Outcome:
        value = delivery.record.value
        if self._decode is not None and value is not None:
            try:
                value = self._decode(value, delivery.record.headers, delivery.record.topic)
            except SchemaPendingError:
                raise
            except Exception as error:  # noqa: BLE001 -- the application's deserializer
                reason = f"the value cannot be decoded: {_describe(error)}"
                _log.warning("%s becomes a dead letter: %s", name_of(delivery), reason)
                return rejected(reason).with_traceback(_traceback(error))
        return [value, Job(delivery)] if self._takes_job else [value]

    def _span(self, delivery: Delivery) -> AbstractContextManager[None]:
        return _UNTRACED if self._spans is None else self._spans.processing(delivery.record)


def name_of(delivery: Delivery) -> str:
    """Return how logs refer to a job."""
    return f"the job at offset {delivery.record.offset} of {delivery.partition}"


def _outcome(delivery: Delivery, arguments: list[Any], error: BaseException | None) -> Outcome:
    if len(arguments) > 1 and (chosen := chosen_outcome(arguments[1])) is not None:
        handled = error.__context__ if isinstance(error, JobEnded) else None
        return chosen if handled is None else chosen.with_traceback(_traceback(handled))
    if error is None:
        return ACCEPTED
    _log.warning(
        "%s failed in attempt %d of %d",
        name_of(delivery),
        delivery.attempt,
        delivery.attempts_max,
        exc_info=error,
    )
    return released(_describe(error)).with_traceback(_traceback(error))


def _is_cancelling() -> bool:
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


def _exit_child(error: BaseException | None) -> NoReturn:
    """A job's fork that leaves the function would go on as a second worker, with the same jobs."""
    status: object = error
    try:
        if isinstance(error, SystemExit):
            status = error.code
        elif error is not None:
            traceback.print_exception(error)
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(status % 256 if isinstance(status, int) else int(status is not None))


def _describe(error: BaseException) -> str:
    """Return the error's class and message, then its notes. Its ``__str__`` may raise."""
    parts = traceback.format_exception_only(error)
    if isinstance(error, SyntaxError):  # Its indented position would come first.
        parts.sort(key=lambda part: part.startswith(" "))
    return "".join(parts).strip()


def _traceback(error: BaseException) -> str:
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    parts = traceback.format_exception(type(error), error, frames)
    # A long message must not displace the frames before it.
    return "".join(
        part if len(part) <= _PART_CHARACTERS_MAX else part[:_PART_CHARACTERS_MAX] + "...\n"
        for part in parts
    ).rstrip()


def _check_finished(result: object) -> None:
    if result is not None and inspect.iscoroutine(result):
        result.close()
        raise TypeError(
            "the job's function returned a coroutine, which nothing would await; pass the "
            "'async def' function itself, or a functools.partial of it"
        )


def _target(function: object) -> Any:  # noqa: ANN401 -- any callable
    """Return the function behind a partial or a callable object."""
    while isinstance(function, partial):
        function = function.func
    if not callable(function):
        raise TypeError(f"the job's function is {function!r}; pass a function")
    return function if inspect.isroutine(function) else function.__call__


def _name(target: object) -> str:
    return str(getattr(target, "__name__", target))


def _parameters(function: JobFunction) -> tuple[inspect.Parameter | None, bool]:
    """Return the parameter that gets the value, and whether the next one gets the job."""
    try:
        signature = inspect.signature(function, annotation_format=Format.FORWARDREF)
    except ValueError:  # some built-in functions have none
        return None, False
    positional = (each for each in signature.parameters.values() if each.kind in _POSITIONAL)
    first, second = next(positional, None), next(positional, None)
    takes_job = second is not None and (second.default is second.empty or _is_job(second))
    try:
        signature.bind(*[None] * (1 + takes_job))
    except TypeError:
        is_usable = False
    else:
        is_usable = first is None or not _is_job(first)
    if not is_usable:
        raise TypeError(
            f"the job's function has the parameters {signature}; it must take (value) or "
            "(value, job)"
        )
    return first, takes_job


def _is_job(parameter: inspect.Parameter) -> bool:
    """The class may be imported only for type checkers, so its name counts too."""
    kinds = get_args(kind) if get_origin(kind := parameter.annotation) is Union else [kind]
    names = (each.__forward_arg__ if isinstance(each, ForwardRef) else each for each in kinds)
    return any(each is Job or (isinstance(each, str) and _JOB.fullmatch(each)) for each in names)


def _annotation(target: Any, parameter: inspect.Parameter | None) -> object:  # noqa: ANN401
    """Return one parameter's type. The others may name types that exist only for type checkers."""
    if parameter is None or parameter.annotation is parameter.empty:
        return None
    defined = inspect.unwrap(target)
    names = getattr(defined, "__globals__", {})
    holder = SimpleNamespace(__annotations__={"value": parameter.annotation})
    try:
        return get_type_hints(holder, names, include_extras=True)["value"]
    except NameError as error:
        raise InvalidConfigError(
            f"the annotation of {_name(target)}'s parameter {parameter.name!r} cannot be resolved "
            f"({error}); define that type at module level, or specify value_type"
        ) from None
