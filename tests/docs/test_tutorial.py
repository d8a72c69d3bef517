"""The tutorial works word for word, and each terminal prints what the page shows.

A block belongs to the terminal that the page has last named. Python is saved under the name in its
first line, a diff is applied, a command is typed, and text is compared with what the terminal has
printed since the last comparison. Only the ports differ from a reader's.
"""

import os
import pty
import re
import signal
import subprocess
import sys
import termios
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest

from tests.docs.test_tour import reserve_ports
from tests.support.polling import wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(300)]

PAGE = ROOT / "docs" / "tutorial.md"
BROKERS = "127.0.0.1:7092,127.0.0.1:7093,127.0.0.1:7094"
COMMANDS = "2"
"""The terminal whose commands end by themselves."""
PATIENCE_S = 60


def steps():
    """Yield the terminal, the language and the text of each block."""
    terminal = None
    for prose, language, text in re.findall(
        r"(.*?)```(\w+)\n(.*?)```", PAGE.read_text(), re.DOTALL
    ):
        terminal = [terminal, *re.findall(r"[Tt]erminal (\d)", prose)][-1]
        yield terminal, language, text


def lines_of(text):
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def is_as_shown(printed, shown):
    """Lines may come in any order, and others are allowed only if a shown line is ``...``."""
    others = lines_of(printed)
    for line in lines_of(shown):
        if line != "...":
            pattern = ".*".join(map(re.escape, line.split("...")))
            found = [each for each in others if re.fullmatch(pattern, each)]
            if not found:
                return False
            others.remove(found[0])
    return not others or "..." in lines_of(shown)


class Terminal:
    """Runs one command at a time on a pseudo-terminal, where tables look as a reader sees them."""

    def __init__(self, directory, environment):
        self._directory, self._environment = directory, environment
        self._screen, self._device = pty.openpty()
        termios.tcsetwinsize(self._device, (50, 200))
        os.set_blocking(self._screen, False)
        self._printed, self._process = b"", None

    def type(self, command):
        if self._process is not None:
            self.wait_for_exit()
        self._printed = b""
        self._process = subprocess.Popen(
            ["bash", "-c", command],
            cwd=self._directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=self._device,
            stderr=self._device,
            start_new_session=True,
        )

    def printed(self):
        with suppress(BlockingIOError):
            while True:
                self._printed += os.read(self._screen, 65_536)
        text = self._printed.decode(errors="replace")
        text = re.sub(r"\x1b\[\?25l.*?\x1b\[\?25h", "", text, flags=re.DOTALL)  # a progress line
        return re.sub(r"\x1b\[[\d;]*\w", "", text)

    def expect(self, shown):
        wait_until(
            lambda: is_as_shown(self.printed(), shown),
            lambda: f"the page shows\n{shown}\nbut the terminal has\n{self.printed()}",
            timeout_s=PATIENCE_S,
        )
        self._printed = b""

    def wait_for_exit(self):
        def has_exited():
            self.printed()  # a full terminal would block the command
            return self._process.poll() is not None

        wait_until(has_exited, self.printed, timeout_s=PATIENCE_S)
        return self._process.returncode

    def press_ctrl_c(self):
        os.killpg(self._process.pid, signal.SIGINT)
        return self.wait_for_exit()

    def close(self):
        if self._process is not None and self._process.poll() is None:
            self.press_ctrl_c()
        os.close(self._screen)
        os.close(self._device)


def file_of(block, directory):
    return directory / re.match(r" ?# (\w+\.py)\n", block)[1]


def apply(diff, path):
    lines = diff.splitlines(keepends=True)[1:]
    old, new = ("".join(line[1:] for line in lines if line[0] != sign) for sign in "+-")
    assert path.read_text().count(old) == 1, diff
    path.write_text(path.read_text().replace(old, new))


@pytest.fixture
def environment(tmp_path):
    with ExitStack() as held:
        grpc, kafka, http = reserve_ports(9, held)[::3]
        yield {
            "HOME": str(tmp_path),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "TERM": "xterm",
            "OTTLA_BOOTSTRAP": ",".join(f"127.0.0.1:{grpc + index}" for index in range(3)),
            "OTTLA_GRPC_LISTEN": f"127.0.0.1:{grpc}",
            "OTTLA_LISTENERS": f"PLAINTEXT://127.0.0.1:{kafka}",
            "OTTLA_HTTP_LISTEN": f"127.0.0.1:{http}",
        }


def test_tutorial_prints_what_it_shows(tmp_path, environment):
    with ExitStack() as opened:
        terminals = {
            name: opened.enter_context(closing(Terminal(tmp_path, environment))) for name in "1234"
        }
        for name, language, text in steps():
            terminal = terminals[name]
            if language == "python":
                program = text.replace(BROKERS, environment["OTTLA_BOOTSTRAP"])
                file_of(text, tmp_path).write_text(program)
            elif language == "diff":
                apply(text, file_of(text, tmp_path))
            elif language == "sh":
                terminal.type(text)
                if name == COMMANDS:
                    assert terminal.wait_for_exit() == 0, f"{text}{terminal.printed()}"
            else:
                terminal.expect(text)

        assert [terminals[name].press_ctrl_c() for name in "341"] == [0, 0, 0]
