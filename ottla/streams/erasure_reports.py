"""Reports an instance to the cluster as a copy, and learns of the erasures of its input topics.

An instance confirms an erasure in three steps. From when it knows of it, it skips the erased
records (``inputs.py``). Then it cleans its local state (``erasing.py``). Finally it searches what
was written to the internal topics since the request, and has the erasure repeated if need be.
"""

# ruff: noqa: ANN401 -- Quix Streams has no public hooks for this

import logging
import math
import socket
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec
from confluent_kafka import KafkaException
from quixstreams import Application

from ottla.client import Admin
from ottla.client.admin.external_copies import new_copy_id, repeat_erasure, report_copy
from ottla.client.loop_thread import LoopThread
from ottla.client.profile import Profile
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.erasures import Erasure
from ottla.model.errors import OttlaError, PolicyViolationError, UnsupportedVersionError
from ottla.model.external_copies import CopyKind, ExternalCopy, PendingErasures
from ottla.streams.connection import grpc_options
from ottla.streams.in_flight import InFlight
from ottla.streams.inputs import Erased, Inputs
from ottla.streams.progress import ANSWER_TIMEOUT_S

_log = logging.getLogger(__name__)

ASK_EVERY_S: Final = 2.0
WARN_EVERY_S: Final = 600.0

_REJECTIONS: Final = (PolicyViolationError, UnsupportedVersionError)
"""How a cluster responds until its upgrade from 0.8.0 is finished."""


class Backlog(msgspec.Struct, frozen=True):
    """The erasures that an instance has yet to confirm."""

    erasures: tuple[Erasure, ...] = ()
    end: int = 0
    """What it then reports as ``erasures_applied``."""
    cluster_id: str = ""


class _Stored(msgspec.Struct, frozen=True):
    copy_id: str
    cluster_id: str = ""
    """Empty until a cluster has responded."""
    erasures_applied: int = 0


class ErasureReports:
    """Asks in a thread of its own, from which the instance takes :attr:`backlog`."""

    def __init__(
        self, app: Application, directory: Path, profile: Profile | None, inputs: Inputs
    ) -> None:
        self.backlog = Backlog()
        self._cleaned = Backlog()
        self._app, self._profile, self._inputs = app, profile, inputs
        self._in_flight = InFlight(app, inputs)
        group = app.config.consumer_group
        self._name = f"{group}@{socket.gethostname()}:{directory.absolute()}"
        self._file, self._state = directory / "erasures", directory / group
        if self._file.exists():
            self._stored = msgspec.json.decode(self._file.read_bytes(), type=_Stored)
        else:
            self._store(_Stored(new_copy_id()))
        self._known_end = 0
        self._admin: Admin | None = None
        self._warned_s = -math.inf
        self._stops_s = math.inf
        self._waking = threading.Event()

    def confirm(self, backlog: Backlog) -> None:
        """Note that the local state has applied these erasures, and that no write is under way."""
        self._cleaned = backlog
        self._waking.set()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Catch up, and then keep asking."""
        self._loop = LoopThread.acquire()
        thread = threading.Thread(target=self._run, name="ottla-erasures", daemon=True)
        try:
            self._start()
            thread.start()
            yield
        finally:
            self._stops_s = time.monotonic() + ANSWER_TIMEOUT_S
            self._waking.set()
            if thread.is_alive():
                thread.join()
            self._disconnect()
            self._loop.release()

    def _start(self) -> None:
        """An instance that has ever reached a cluster does not start without its erasures."""
        self._inputs.read_topic_ids()
        try:
            self._learn(has_state=any(self._state.rglob("CURRENT")))
        except OttlaError as error:
            if self._stored.cluster_id and not isinstance(error, _REJECTIONS):
                error.add_note("an application reads its erasures before it processes records")
                raise
            self._report(error)

    def _run(self) -> None:
        is_last = False
        while not is_last:
            self._waking.wait(ASK_EVERY_S)
            self._waking.clear()
            is_last = self._stops_s < math.inf
            try:
                self._finish()
                if self._stops_s == math.inf:
                    self._inputs.read_topic_ids()
                    self._learn(has_state=True)
            except (OttlaError, KafkaException, OSError) as error:
                self._report(error)

    def _learn(self, *, has_state: bool) -> None:
        backlog, known = self.backlog, self._inputs.erased.erasures
        is_same = backlog.cluster_id == self._stored.cluster_id
        new = self._ask(first=self._known_end if is_same else 0)
        pending = backlog.erasures + new.erasures
        if new.cluster_id != backlog.cluster_id:
            if new.cluster_id != self._stored.cluster_id:
                applied = 0 if has_state else new.end
                self._store(_Stored(self._stored.copy_id, new.cluster_id, applied))
            ids = {each.erasure_id for each in self._ask(first=None).erasures}
            known, pending = (), tuple(each for each in new.erasures if each.erasure_id in ids)
        self._known_end = new.end
        if new.erasures or new.cluster_id != backlog.cluster_id:
            self._inputs.erased = Erased((*known, *new.erasures))
            self.backlog = Backlog(pending, new.end, new.cluster_id)

    def _finish(self) -> None:
        cleaned, stored = self._cleaned, self._stored
        if cleaned.cluster_id != stored.cluster_id or cleaned.end <= stored.erasures_applied:
            return
        found = self._in_flight.search(cleaned.erasures, lambda: time.monotonic() > self._stops_s)
        for erasure_id, topics in found.items():
            self._call(repeat_erasure, erasure_id, topics)
        self._store(_Stored(stored.copy_id, stored.cluster_id, cleaned.end))
        ids = {each.erasure_id for each in cleaned.erasures}
        left = tuple(each for each in self.backlog.erasures if each.erasure_id not in ids)
        self.backlog = Backlog(left, self.backlog.end, self.backlog.cluster_id)
        self._ask(first=cleaned.end)
        _log.info("applied the erasures %s", ", ".join(sorted(ids)))

    def _ask(self, *, first: int | None) -> PendingErasures:
        stored = self._stored
        copy = ExternalCopy(
            copy_id=stored.copy_id,
            kind=CopyKind.APPLICATION,
            name=self._name,
            topics=tuple(self._inputs.topics),
            erasures_applied=stored.erasures_applied,
        )
        return self._call(report_copy, copy, cluster_id=stored.cluster_id, first=first)

    def _call[T](
        self, function: Callable[..., Coroutine[Any, Any, T]], *arguments: Any, **options: Any
    ) -> T:
        if self._admin is None:
            self._admin = Admin(**grpc_options(self._app, self._profile))
            self._loop.call(self._admin.start())
        return self._loop.call(function(self._admin, *arguments, **options))

    def _disconnect(self) -> None:
        admin, self._admin = self._admin, None
        if admin is not None:
            self._loop.call(admin.stop())

    def _store(self, stored: _Stored) -> None:
        PosixFileSystem().replace(self._file, msgspec.json.encode(stored))
        self._stored = stored

    def _report(self, error: Exception) -> None:
        self._disconnect()  # the address or the cluster may be another next time
        if time.monotonic() - self._warned_s >= WARN_EVERY_S:
            self._warned_s = time.monotonic()
            _log.warning("this instance cannot apply erasures for now, and retries: %s", error)
