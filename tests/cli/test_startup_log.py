"""The log waits for the greeting, but never hides a warning, a failure or a slow start."""

import io

import pytest

from ottla.cli.server.startup_log import LINES_MAX, StartupLog
from tests.support.polling import wait_until

ROUTINE = "broker-0 | 10:03:01.127 INFO    broker.started\n"
WARNING = '10:03:01.128 WARNING broker.open_to_all advice="1 INFO "\n'


class Terminal(io.StringIO):
    def isatty(self):
        return True


def holding(stream, *lines, delay_max_s=3_600):
    log = StartupLog(stream, delay_max_s=delay_max_s)
    for line in lines:
        log.write(line)
    return log


@pytest.mark.parametrize(
    ("kind", "lines", "shown"),
    [
        (io.StringIO, [ROUTINE], ROUTINE),
        (Terminal, [ROUTINE], ""),
        (Terminal, [ROUTINE, WARNING], ROUTINE + WARNING),
    ],
)
def test_log_follows_the_greeting_except_for_a_routine_start_on_a_terminal(kind, lines, shown):
    log = holding(stream := kind(), *lines)

    stream.write("greeting\n")
    log.release(after_greeting=True)
    log.write("later\n")

    assert stream.getvalue() == f"greeting\n{shown}later\n"


def test_failed_start_shows_its_log():
    holding(stream := Terminal(), ROUTINE).release()

    assert stream.getvalue() == ROUTINE


def test_slow_start_shows_its_log():
    holding(stream := Terminal(), ROUTINE, delay_max_s=0.01)

    wait_until(lambda: stream.getvalue() == ROUTINE, "the log is shown")


def test_long_log_is_not_held():
    holding(stream := Terminal(), *[ROUTINE] * LINES_MAX)

    assert stream.getvalue() == ROUTINE * LINES_MAX
