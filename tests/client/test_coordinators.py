"""A request to a coordinator has its time, however long the process stood still meanwhile."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any, cast

import grpc
import pytest

from ottla.client.connections import Connections
from ottla.client.coordinators import Coordinator
from ottla.client.settings import ConnectionSettings, read_settings
from ottla.model.errors import CoordinatorLoadInProgressError, RequestTimedOutError
from ottla.v1 import groups_pb2
from simulation.loop import now_ms, run_in_virtual_time


class Nowhere(Connections):
    """Leads nowhere."""

    def to(self, address: object) -> Any:
        return address


class Known(Coordinator):
    """A coordinator that is always found."""

    def __init__(self) -> None:
        options = {"request_timeout_ms": 3_000}
        settings = read_settings(ConnectionSettings, "127.0.0.1:1", options)
        metadata = SimpleNamespace(explaining=nullcontext)
        super().__init__(Nowhere(settings), cast("Any", metadata), settings)

    async def _find(self) -> groups_pb2.FindCoordinatorResponse:
        return groups_pb2.FindCoordinatorResponse(host="127.0.0.1", port=1)


class Hanging:
    """A method that does not answer so many calls; this process stands still in the first."""

    def __init__(self, calls: int, *, stands_still_s: float = 0) -> None:
        self.calls_left = calls
        self.stands_still_s = stands_still_s

    async def __call__(self, request: str, *, timeout: float) -> str:  # noqa: ASYNC109 -- gRPC's
        if not self.calls_left:
            return request
        self.calls_left -= 1
        await asyncio.sleep(timeout + self.stands_still_s)
        self.stands_still_s = 0
        nothing = grpc.aio.Metadata()
        raise grpc.aio.AioRpcError(grpc.StatusCode.DEADLINE_EXCEEDED, nothing, nothing)


def call(method: Hanging) -> tuple[str, int]:
    """Return the answer and how long it took."""

    async def scenario() -> tuple[str, int]:
        return await Known().call(lambda _: cast("Any", method), "question"), now_ms()

    return run_in_virtual_time(scenario())


def test_coordinator_that_hangs_is_asked_again_within_the_time_of_the_request() -> None:
    answer, took_ms = call(Hanging(2))

    assert answer == "question"
    assert 2_000 < took_ms < 3_000


def test_coordinator_that_goes_on_hanging_is_given_up() -> None:
    with pytest.raises(RequestTimedOutError):
        call(Hanging(4))


def test_process_that_stood_still_for_longer_than_a_request_may_take_asks_again() -> None:
    answer, took_ms = call(Hanging(1, stands_still_s=60))

    assert answer == "question"
    assert 61_000 < took_ms < 62_000


def test_process_that_stood_still_does_not_ask_for_ever() -> None:
    with pytest.raises(RequestTimedOutError):
        call(Hanging(4, stands_still_s=60))


def test_coordinator_that_loads_is_asked_again_without_growing_delays() -> None:
    async def loading(request: str, **_) -> str:
        if now_ms() < 1_000:
            raise CoordinatorLoadInProgressError("a moment")
        return request

    _, took_ms = call(loading)

    assert 1_000 <= took_ms <= 1_125
