"""Every command that Ottla recommends is valid, and a test follows it where it is recommended.

A situation test passes the real message to ``user.follow(SOURCE, COMMAND, ...)`` or ``user.copy``.
These tests find those calls, so new advice fails here until it has one.

A finding of ``ottla doctor`` needs more: ``with user.resolving("FILE:FUNCTION", COMMAND, WORDS)``
sees it end, with nothing else lost. WORDS are from its problem, and differ for each finding.
"""

import ast
import shlex
from collections import Counter
from functools import cache
from pathlib import Path

import click
import pytest

from ottla.cli.main import cli
from tests.integration.advice.sources import (
    VALUE,
    all_advice,
    commands_in,
    commands_of_findings,
    findings_with_commands,
    path_of,
)
from tests.support.repository import ROOT

HERE = Path(__file__).parent
ELSEWHERE = (
    "checks/upgrade/test_advice.py",
    "tools/loading/test_page.py",
    "streams/test_dead_letters.py",
)
SITUATIONS = [*HERE.glob("test_*.py"), *(ROOT / "tests" / each for each in ELSEWHERE)]

MENTIONS = {
    ("cli/main.py", "up"),  # which it removes from the errors on a server
    ("cli/server/local_cluster_plan.py", "up"),
    ("cli/server/secure.py", "up"),
    ("tools/console/templates/login.html", "server plan"),
    ("tools/console/templates/login.html", "up --secure"),
    ("controller/features.py", "cluster finish-upgrade"),
    ("common/security/certificates.py", "certs create"),
    ("common/security/expiry.py", "certs create"),
}
"""These name a command as the origin of something; they do not recommend it."""

FINDINGS_OF = {"tools/health/disk_remedies.py": "tools/health/disk_checks.py"}
"""Files that write commands for the findings of another file."""


def parse(command):
    """Parse a command like ``ottla`` does, without running it."""
    command = command.replace(f"--give-up {VALUE}", "--give-up web-0:1-1")
    text = command.removeprefix(f"{VALUE} ").replace(VALUE, "1").partition(" < ")[0]
    words = [{"ID": "1", "DIR": "1", "N": "1"}.get(word, word) for word in shlex.split(text)]
    path, current = path_of(command), cli
    for name in path:
        current = current.get_command(click.Context(current), name)
        assert current is not None, f"there is no command {name!r}"
    if arguments := words[len(path) :]:  # without any, the message only names the command
        current.make_context(path[-1], arguments)


@cache
def calls():
    return [
        node
        for file in SITUATIONS
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)
    ]


def arguments_of(methods, count):
    """Return the first arguments of each call of the user's methods."""
    return {
        tuple(getattr(each, "value", None) or each.id for each in call.args[:count])
        for call in calls()
        if call.func.attr in methods and getattr(call.func.value, "id", "") == "user"
    }


def resolved():
    return [(place, command) for place, command, _ in arguments_of({"resolving"}, 3)]


def followed():
    of_findings = {(place.partition(":")[0], command) for place, command in resolved()}
    return arguments_of({"follow", "copy"}, 2) | of_findings


def recommended():
    return {each.key for each in all_advice() if not each.is_help}


def help_texts(command=cli):
    yield command.help or ""
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from help_texts(command.get_command(context, name))


def test_every_recommended_command_is_valid(tmp_path, monkeypatch):
    (tmp_path / "1").mkdir()
    monkeypatch.chdir(tmp_path)
    commands = {each.command for each in all_advice() if each.key not in MENTIONS}
    commands |= {" ".join(each.split()) for text in help_texts() for each, _ in commands_in(text)}
    invalid = {}

    for command in commands:
        try:
            parse(command)
        except (click.UsageError, AssertionError) as error:
            invalid[command] = str(error)

    assert invalid == {}


@pytest.mark.parametrize("command", ["topik list", "topic list --al", "certs renew --days 1"])
def test_invalid_command_is_noticed(command):
    with pytest.raises((click.UsageError, AssertionError)):
        parse(command)


def test_every_recommended_command_is_followed_by_a_test():
    assert recommended() - MENTIONS == followed()


def test_every_command_of_a_finding_is_seen_to_resolve_it():
    assert Counter(commands_of_findings()) - Counter(resolved()) == {}
    assert set(resolved()) <= set(commands_of_findings())


def test_finding_that_shares_its_command_is_resolved_too():
    files = (place.partition(":")[0] for place, _ in resolved())
    tested = Counter(FINDINGS_OF.get(each, each) for each in files)

    assert Counter(findings_with_commands()) - tested == {}


def test_mentions_still_exist():
    assert recommended() >= MENTIONS
