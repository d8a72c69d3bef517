"""Admits requests to the HTTP API and the schema registry, with the other ports' users and limits.

Such a port must never be the weakest way into a cluster, so it requires the most that any listener
requires:

* a certificate, if gRPC clients need one;
* a login or a certificate, as :mod:`ottla.common.config.brokers.entrances` decides;
* TLS for passwords and tokens from other machines, unless the broker has no certificate and
  already takes them in plaintext.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from functools import cached_property
from typing import TYPE_CHECKING, Final, cast

from ottla.broker.access_parts import callers_of
from ottla.broker.grpc.callers import Callers, Identified
from ottla.broker.grpc.calls import CANCELLED, Calls, Interruptible
from ottla.broker.http.port.client import Client
from ottla.broker.http.port.errors import HttpRequestError
from ottla.broker.metrics_login import AsCall
from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.gate import SessionGate, StreamEnd
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.entrances import http_needs_login
from ottla.common.config.brokers.http_api_settings import ENABLE
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import OK
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import work_for
from ottla.common.security.passwords import logged_reason
from ottla.common.security.plaintext import plaintext_rejection
from ottla.model.errors import AuthenticationError, AuthenticationUnavailableError, OttlaError

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context
    from ottla.common.security.tokens import TokenVerifier

AUTHENTICATION_FAILED: Final = Event("http.authentication_failed", Severity.WARNING)


def check_transport(
    config: BrokerConfig, client: Client, *, has_login: bool, listen: Address | None = None
) -> None:
    """Raise :exc:`HttpRequestError` if no login on this connection would be accepted."""
    tls = config.tls
    if tls.client_certificate_required and not tls.login_suffices and client.certificate is None:
        raise HttpRequestError(
            403,
            "this broker requires a client certificate (ssl.client.auth); use https with a "
            "certificate signed by ssl.ca.location",
        )
    needs_privacy = config.restricts_clients and (has_login or http_needs_login(config, listen))
    if needs_privacy and not client.is_private and not _takes_plaintext_passwords(config):
        raise HttpRequestError(403, plaintext_rejection(has_tls=tls.enabled))


def _takes_plaintext_passwords(config: BrokerConfig) -> bool:
    addresses = [listener.listen for listener in config.listeners.grpc_listeners]
    if "PLAIN" in config.access.mechanisms:
        addresses += [listener.listen for listener in config.listeners.kafka if listener.has_sasl]
    return not config.tls.enabled and not all(address.is_loopback for address in addresses)


class HttpLogin:
    """The ``Login`` of the JSON APIs. Requests count like gRPC calls, and share their limits."""

    def __init__(
        self,
        config: BrokerConfig,
        calls: Calls,
        instruments: Instruments,
        users: Callable[[], tuple[MetadataCache, TokenVerifier | None]],
        *,
        listen: Address,
        is_enabled: bool = True,
    ) -> None:
        """``users`` is called once, when the gate is open; ``listen`` is the port's address."""
        self._listen = listen
        self._is_enabled = is_enabled
        self._config = config
        self._calls = calls
        self._instruments = instruments
        self._users = users

    @cached_property
    def _callers(self) -> Callers:
        return callers_of(
            self._config,
            *self._users(),
            checks_users=self._config.restricts_clients,
            requires_user=http_needs_login(self._config, self._listen),
        )

    def check_enabled(self) -> None:
        if not self._is_enabled:
            raise HttpRequestError(
                403, f"the HTTP API is disabled; start the broker with {ENABLE}=true"
            )

    @asynccontextmanager
    async def admit(
        self, name: str, client: Client, *, authorization: str, client_id: str, stays_open: bool
    ) -> AsyncIterator[StreamEnd]:
        calls, started_s, outcome = self._calls, time.perf_counter(), OttlaError.name
        calls.opened()
        if stays_open:
            self._instruments.stream_opened(name)
        try:
            call = AsCall(client, authorization)
            caller, ends_s, proof = await self._identify(name, call)
            CALLER.set(caller)
            CLIENT_ID.set(client_id)
            work_for(caller.principal, client_id, caller.host)
            work = Interruptible(name, calls).during(is_stream=stays_open, proof=proof)
            with ExitStack() as counted, work:
                if calls.connections is not None:
                    calls.connections.began(call.peer(), caller)
                    counted.callback(calls.connections.ended, call.peer(), caller)
                yield calls.gate if ends_s is None else SessionGate(calls.gate, ends_s)
            outcome = OK
        except OttlaError as error:
            outcome = error.name
            raise
        except asyncio.CancelledError, OSError:
            outcome = CANCELLED
            raise
        finally:
            calls.closed()
            if stays_open:
                self._instruments.stream_closed(name, error=outcome)
            else:
                seconds = time.perf_counter() - started_s
                self._instruments.request_finished(name, seconds=seconds, error=outcome)

    async def _identify(self, name: str, call: AsCall) -> Identified:
        if (refusal := self._calls.refusal(name)) is not None:
            raise refusal
        check_transport(
            self._config, call.client, has_login=bool(call.authorization), listen=self._listen
        )
        try:
            return await self._callers.caller_of(cast("Context", call))
        except (AuthenticationError, AuthenticationUnavailableError) as error:
            host, reason = call.client.remote[0], logged_reason(error)
            emit(AUTHENTICATION_FAILED, about=(host, reason), client=host, reason=reason)
            raise
