"""An application in a child process serves requests side by side, and is replaced if it exits."""

import asyncio
import random
import sys

import pytest

from ottla.broker.http.port.application_process import (
    PART_BYTES_MAX,
    ApplicationFailedError,
    ApplicationProcess,
    ProcessUnavailableError,
)
from tests.broker.http.port import echo_process
from tests.cluster.serving.schemas.test_checker import is_running
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.asyncio(loop_scope="module")]

COMMAND = [sys.executable, "-P", echo_process.__file__]
HEADERS = [[b"name", b"\xff"]]


@pytest.fixture(scope="module")
def process():
    return ApplicationProcess(COMMAND, b"")


async def request(process, path="/", body=b"", sent=None):
    received, sent = asyncio.Queue(), sent or asyncio.Queue()
    received.put_nowait({"body": body})
    await process({"path": path, "headers": HEADERS, "extensions": {}}, received.get, sent.put)
    return [sent.get_nowait() for _ in range(sent.qsize())]


async def pid_and_unfinished(process):
    return tuple(map(int, (await request(process))[1]["body"].split()))


@pytest.mark.extended
async def test_large_response_arrives_whole_in_bounded_parts(process):
    body = random.Random(1).randbytes(3 * PART_BYTES_MAX)

    start, *parts = await request(process, body=body)

    assert (start["status"], start["headers"]) == (200, HEADERS)
    assert b"".join(part["body"] for part in parts) == body
    assert [part.get("more_body", False) for part in parts] == [True, True, False]


async def test_slow_client_holds_back_only_its_own_response_until_it_is_cancelled(process):
    unread = asyncio.Queue(1)
    slow = asyncio.create_task(request(process, sent=unread))
    await until(unread.full)
    pid, unfinished = await pid_and_unfinished(process)

    slow.cancel()
    await asyncio.wait([slow])

    assert (unfinished, await pid_and_unfinished(process)) == (1, (pid, 0))


async def test_exception_reaches_the_broker_with_its_traceback(process):
    with pytest.raises(ApplicationFailedError, match=r"(?s)echo_process\.py.*a mistake"):
        await request(process, "/bug")


async def test_process_that_exits_is_replaced(process):
    with pytest.raises(ProcessUnavailableError):
        await request(process, "/exit")

    assert (await request(process))[0]["status"] == 200


@pytest.mark.extended
async def test_idle_process_is_stopped():
    pid, _ = await pid_and_unfinished(ApplicationProcess(COMMAND, b"", idle_s=0.02))

    await until(lambda: not is_running(pid))


async def test_missing_program_is_reported():
    with pytest.raises(ProcessUnavailableError, match="cannot start"):
        await request(ApplicationProcess(["/missing"], b""))
