"""A user who copies a command from a message and runs it."""

import html
import json
import os
import shlex
import subprocess
from contextlib import contextmanager, suppress
from dataclasses import asdict
from functools import partial
from urllib.request import ProxyHandler, build_opener

from ottla.cli.main import run
from ottla.model.errors import OttlaError
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from tests.integration.advice.holdings import (
    JOBS,
    LEDGER,
    READERS,
    add_bystanders,
    holdings,
    with_admin,
)
from tests.integration.advice.sources import all_advice, commands_in, shape
from tests.support.commands import OTTLA
from tests.support.polling import wait_until

DEADLINE_S = 40


class User:
    """Runs commands in this process, which is much cheaper than starting one for each."""

    def __init__(self, capfd, monkeypatch):
        self._capfd = capfd
        self.set_variable = monkeypatch.setenv

    def connect_to(self, bootstrap):
        self.set_variable("OTTLA_BOOTSTRAP", bootstrap)

    def run(self, *arguments, status=0):
        """Return standard output and error. ``status=None`` accepts any exit status."""
        self._capfd.readouterr()
        ended = run([str(each) for each in arguments])
        printed = "".join(self._capfd.readouterr())
        assert status in {None, ended}, printed
        return printed

    def copy(self, source, wanted, text, **placeholders):
        """Return the arguments of the command that ``source`` recommends in ``text``."""
        lead_ins = [each.lead_in for each in all_advice() if each.key == (source, wanted)]
        for command, before in commands_in(text):
            # Messages append connection options that their source does not spell out.
            if shape(command).startswith(wanted) and before.endswith(tuple(lead_ins)):
                return [str(placeholders.get(word, word)) for word in shlex.split(command)]
        raise AssertionError(f"{source} did not recommend 'ottla {wanted}' in:\n{text}")

    def follow(self, source, wanted, text, *more, status=0, **placeholders):
        """Copy a command, append the arguments that the user has to add, and run it."""
        return self.run(*self.copy(source, wanted, text, **placeholders), *more, status=status)

    def findings(self, words, change=None):
        """Return the findings of ``ottla doctor`` with these words; ``None`` if it cannot look.

        ``change`` alters one of the real facts, for what takes minutes or machines to arise.
        """
        if change is not None:
            facts = change(with_admin(lambda admin: Collector(admin).collect()))
            found = [*map(asdict, examine(facts))]
        elif (printed := self.run("doctor", "--json", status=None)).startswith("{"):
            found = json.loads(printed.splitlines()[0])["findings"]
        else:
            return None
        return [each for each in found if words in each["problem"]]

    def finding(self, words):
        """Return the command for the problem of ``ottla doctor`` that has these words, if any."""
        return next((each["command"] for each in self.findings(words) or ()), None)

    def holdings(self):
        """Return what the cluster holds, which includes at least records, an offset and jobs."""
        with_admin(add_bystanders)
        held = _eventual_holdings()
        assert {each[0] for each in held} >= {LEDGER, READERS, JOBS}
        return held

    def lost(self, held):
        """Return those of the earlier holdings that are gone or have changed."""
        return held - _eventual_holdings()

    @contextmanager
    def resolving(self, source, wanted, words, *, held=None, changes=(), change=None):
        """Wait for a finding, yield it, and see it end without a loss once the block is done.

        The block must call its ``follow``, or use its ``arguments``. If the command only shows
        more, the block also does what the remedy says. ``source`` is ``FILE:FUNCTION``.
        ``held`` has the holdings from before a fault, and ``changes`` names the topics, groups and
        queues that the remedy is meant to change.
        """
        held = held or self.holdings()
        finding, *_ = eventually(lambda: self.findings(words, change), f"no finding has {words!r}")
        advised = Advised(self, source.partition(":")[0], wanted, finding)
        yield advised
        assert advised.is_used, "the test did not run the command"
        eventually(lambda: self.findings(words, change) == [], lambda: self.findings(words, change))
        advised.lost = self.lost(held)
        unexpected = [each for each in advised.lost if each[0] not in changes]
        assert not unexpected, f"lost {len(unexpected)}: {unexpected[:10]}"

    def at_terminal(self, *arguments):
        """Return what a command prints to a terminal."""
        screen, terminal = os.openpty()
        printed = b""
        with subprocess.Popen([*OTTLA, *arguments], stdout=terminal, stderr=terminal):
            os.close(terminal)
            with suppress(OSError):  # how Linux reports the end of a terminal
                while chunk := os.read(screen, 4096):
                    printed += chunk
        os.close(screen)
        return printed.decode()


class Advised:
    """A finding that a user acts on."""

    def __init__(self, user, source, wanted, finding):
        self.problem, self.remedy = finding["problem"], finding["remedy"]
        self.is_used = False
        self.lost = set()
        """Afterwards, the holdings that the remedy has changed."""
        self._user = user
        self._copy = partial(user.copy, source, wanted, finding["command"])

    def arguments(self, **placeholders):
        """Return the words of the command, for one that keeps running."""
        self.is_used = True
        return self._copy(**placeholders)

    def follow(self, *more, status=0, **placeholders):
        """Run the command as it was printed, with the arguments that the user has to add."""
        return self._user.run(*self.arguments(**placeholders), *more, status=status)


def _eventual_holdings():
    errors = []

    def attempt():
        try:
            return with_admin(holdings)
        except OttlaError as error:  # leaders and coordinators may still be moving
            errors.append(error)
            return None

    return eventually(attempt, lambda: errors[-1:])


@contextmanager
def running(*arguments):
    """Run a command in the background, with standard error in its output."""
    with subprocess.Popen(
        [*OTTLA, *map(str, arguments)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.terminate()


def read_until(process, words):
    printed = ""
    while words not in printed:
        line = process.stdout.readline()
        assert line, printed
        printed += line
    return printed


def page(broker, path):
    with build_opener(ProxyHandler({})).open(broker.http_url + path, timeout=20) as response:
        return html.unescape(response.read().decode())


eventually = partial(wait_until, timeout_s=DEADLINE_S, interval_s=0.3)
