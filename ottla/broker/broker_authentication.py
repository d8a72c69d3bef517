"""Decides at the start whether a broker enforces authentication between brokers, or warns.

Brokers before 0.3.0 have no secret, so a restricted cluster without client certificates could not
be upgraded one broker at a time if the first new broker rejected the others. Authentication is
therefore *waived* while all of this holds:

* an earlier version created the data directory, and every start since has waived it too;
* clients are restricted, and a listener between brokers asks for no certificate;
* ``inter.broker.authentication.required`` is not set;
* the cluster has other brokers.

Any other start writes a mark into the data directory, which ends the waiver permanently. If the
disk is full, the broker still starts so that it can free space, logs an error, and retries.

A broker that needs other brokers and could not authenticate to them does not start. A sole voter
starts, and rejects all calls between brokers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Final, TypeVar

from ottla.broker.wiring import BrokerParts
from ottla.config.broker_config import BrokerConfig
from ottla.config.inter_broker_settings import REQUIRED, SECRET_LOCATION
from ottla.metrics.registry import BrokerMetrics
from ottla.model.errors import InvalidConfigError, StorageError
from ottla.runtime.file_errors import NO_ROOM
from ottla.runtime.logging import Event, Severity, emit
from ottla.storage.directory.authentication_mark import AUTHENTICATION_FILE, is_marked

NOT_AUTHENTICATED: Final = Event("access.brokers_not_authenticated", Severity.ERROR)
NOT_RECORDED: Final = Event("access.authentication_not_recorded", Severity.ERROR)
RECORDED: Final = Event("access.authentication_recorded", Severity.INFO)

REMINDER_MS: Final = 600_000
"""Any look at the last hour of the log finds the warning."""

MARK_RETRY_MS: Final = 1_000
"""The mark is written before an operator who has freed space can restart the broker."""

T = TypeVar("T")


class BrokerAuthentication:
    """Sets the waiver of one broker's guard."""

    def __init__(self, config: BrokerConfig, parts: BrokerParts, metrics: BrokerMetrics) -> None:
        self._config = config
        self._parts = parts
        self._metrics = metrics
        self._is_sole_voter = parts.control.is_sole_voter
        self._is_undecided = False
        self._mark_path = config.storage.log_dir / AUTHENTICATION_FILE
        self._is_mark_missing = False

    async def prepare(self) -> None:
        """Decide as far as possible without the metadata; call it before gRPC listens.

        Raises:
            InvalidConfigError: the broker could not authenticate to the voters.
            StorageError: the data directory cannot be marked.
        """
        if await self._may_waive():
            self._is_undecided = self._is_sole_voter
            if not self._is_sole_voter:
                self._waive()
            return
        if self._config.lacks_broker_credentials and not self._is_sole_voter:
            raise InvalidConfigError(
                "brokers must authenticate to each other, because clients are restricted or "
                f"{REQUIRED} is set, but the inter-broker listener requires no certificate and no "
                "secret is configured; write a secret to a file (openssl rand -hex 32), and set "
                f"{SECRET_LOCATION} to a copy of that file on every broker"
            )
        await self._mark()

    async def run(self) -> None:
        """Decide the rest, retry the mark, and repeat the warning, until cancelled."""
        control = self._parts.control
        if self._is_undecided:
            await control.driver.wait_active()
            if control.applied.image.brokers.keys() - {control.broker_id}:
                self._waive()
            else:
                await self._mark()
        if self._is_mark_missing:
            await self._retry_mark()
        while control.guard.is_waived:
            await asyncio.sleep(REMINDER_MS / 1000)
            self._warn()
        await asyncio.Event().wait()

    async def _may_waive(self) -> bool:
        config, meta = self._config, self._parts.logs.meta
        file_system = self._parts.control.surroundings.file_system
        read_mark = partial(is_marked, config.storage.log_dir, meta, file_system=file_system)
        return (
            config.restricts_clients
            and not config.inter_broker.is_required
            and not all(map(config.checks_certificates, config.broker_listeners))
            and bool(meta.cluster_id)
            and not await self._on_log_thread(read_mark)
        )

    def _waive(self) -> None:
        self._parts.control.guard.is_waived = True
        self._metrics.accepts_unauthenticated_brokers.set(1)
        self._warn()

    def _warn(self) -> None:
        remedy = f"once every broker runs with the secret, restart each with {REQUIRED}=true"
        if not self._config.inter_broker.has_secret:
            remedy = f"restart each broker with the same secret ({SECRET_LOCATION}); {remedy}"
        emit(
            NOT_AUTHENTICATED,
            listen=",".join(str(each.listen) for each in self._config.broker_listeners),
            reason="anyone who reaches this address can act as a broker and bypass access control",
            advice=remedy,
        )

    async def _mark(self) -> None:
        try:
            await self._on_log_thread(self._parts.logs.require_authentication)
        except OSError as error:
            if error.errno not in NO_ROOM or not self._parts.logs.meta.cluster_id:
                raise StorageError(
                    f"cannot write {self._mark_path}: {error.strerror}; "
                    "check that the disk is writable and has free space"
                ) from error
            self._is_mark_missing = True
            self._report_missing_mark(error)

    async def _retry_mark(self) -> None:
        for attempt in count(1):
            await asyncio.sleep(MARK_RETRY_MS / 1000)
            try:
                await self._on_log_thread(self._parts.logs.require_authentication)
            except OSError as error:
                if attempt % (REMINDER_MS // MARK_RETRY_MS) == 0:
                    self._report_missing_mark(error)
            else:
                emit(RECORDED, file=str(self._mark_path))
                return

    def _report_missing_mark(self, error: OSError) -> None:
        emit(
            NOT_RECORDED,
            file=str(self._mark_path),
            reason=f"{error.strerror}; after a restart, the broker could accept "
            "unauthenticated calls between brokers",
            advice=f"free disk space, and until then restart the broker only with {REQUIRED}=true",
        )

    async def _on_log_thread(self, work: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._parts.log_thread, work)
