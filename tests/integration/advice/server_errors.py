"""Finds the errors of ``ottla server`` in its source, and an administrator who runs into them."""

import ast
import re
import shlex
import shutil
import traceback
from contextlib import contextmanager
from functools import cache
from typing import NamedTuple

import click
import pytest
from click.testing import CliRunner

from ottla.cli.deployment.join_file import JoinFile, decode
from ottla.cli.deployment.running import server_health
from ottla.cli.main import cli
from tests.cli.deployment.servers import plan_directory
from tests.integration.advice.holdings import with_admin
from tests.integration.advice.sources import PACKAGE
from tests.integration.advice.user import eventually

DIRECTORY = PACKAGE / "cli" / "deployment"


class ErrorSite(NamedTuple):
    """A statement that raises an error, or a call that passes the ``remedy`` for one."""

    file: str
    lines: range
    text: str
    """``FILE:FUNCTION``, the fixed parts of the message, and a dollar sign for the end."""
    parts: tuple[str, ...]
    """The fixed parts alone."""


class PrintedError(click.ClickException):
    """An error that another process has printed, so only its words show where it was raised."""


@cache
def error_sites():
    functions = [
        (file, node)
        for file in sorted(DIRECTORY.rglob("*.py"))
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    helpers = {node.name for _, node in functions if _takes_a_remedy(node)}
    sites = {}
    for file, function in functions:
        for node in ast.walk(function):
            if function.name not in helpers and _is_error(node, helpers):
                texts = [each.value for each in ast.walk(node) if isinstance(each, ast.Constant)]
                text = f"{file.name}:{function.name} {''.join(map(str, texts))}$"
                parts = tuple(each for each in texts if isinstance(each, str))
                lines = range(node.lineno, node.end_lineno + 1)
                sites[file, node.lineno] = ErrorSite(str(file), lines, text, parts)
    return [*sites.values()]


def _takes_a_remedy(function):
    return any(each.arg == "remedy" for each in function.args.args + function.args.kwonlyargs)


def _is_error(node, helpers):
    """A :exc:`ValueError` is only the reason within another error."""
    if isinstance(node, ast.Raise):
        return isinstance(node.exc, ast.Call) and _name_of(node.exc) != "ValueError"
    return isinstance(node, ast.Call) and _name_of(node) in helpers and not _is_method(node)


def _is_method(call):
    return isinstance(call.func, ast.Attribute) and call.func.attr == "decode"


def _name_of(call):
    return getattr(call.func, "id", None) or call.func.attr


def site_of(words):
    found = [each for each in error_sites() if words in each.text]
    assert len(found) == 1, f"{len(found)} errors of ottla server have the words {words!r}"
    return found[0]


class Operator:
    """Runs ``ottla server``, reads its errors, and checks that the cluster works in the end."""

    def __init__(self, user, servers, directory):
        self.user, self.servers = user, servers
        self.message = ""
        """The last error."""
        self._directory = directory
        self.sit_at("first")

    def sit_at(self, workstation):
        self.user.set_variable("XDG_CONFIG_HOME", str(self._directory / workstation))
        self.user.set_variable("OTTLA_PROFILE", "prod")

    def copy_plan(self, source, target):
        """Copy ``plan.json`` to another workstation, and continue there."""
        self.sit_at(source)
        file = plan_directory() / "plan.json"
        self.sit_at(target)
        plan_directory().mkdir(parents=True, exist_ok=True)
        shutil.copy(file, plan_directory())

    def run(self, *arguments, stdin=b""):
        """Run a subcommand of ``ottla server``; its errors are not caught."""
        with CliRunner().isolation(input=stdin):
            cli.main(["server", *map(str, arguments)], prog_name="ottla", standalone_mode=False)

    def plan(self, *arguments, **options):
        self.run("plan", "prod", *(getattr(each, "name", each) for each in arguments), **options)

    def join_file(self, server, plan="prod"):
        file = plan_directory().with_name(plan) / f"{server.name}.join"
        return decode(file.read_bytes(), JoinFile, what=server.name, remedy="")

    def found(self, *servers):
        self.plan(*servers)
        servers[0].install("--new")
        self.install(*servers[1:])

    def install(self, *servers):
        for each in servers:
            each.install()

    def recover_as_told(self):
        """Delete the plan and run the pipeline that the last error has."""
        assert "delete ~/.config/ottla/prod/plan.json" in self.message
        (plan_directory() / "plan.json").unlink()
        name, command = re.search(
            r"ssh (\S+) cat /etc/ottla/server.json \| ottla server (.*)", self.message
        ).groups()
        (source,) = (each for each in self.servers if each.name == name)
        self.run(*shlex.split(command), stdin=source.layout.installation.read_bytes())

    @contextmanager
    def fails(self, error, advice):
        """Check that the block raises the error whose source has these words, with this advice."""
        site = site_of(error)
        with pytest.raises(click.ClickException) as caught:
            yield
        self.message = caught.value.format_message()
        assert _comes_from(caught.value, site), f"another error came first: {self.message}"
        assert advice in self.message

    def arrives(self, *servers, plan="prod"):
        """Check that exactly these servers form the cluster, and that the profile can use it."""
        self.user.set_variable("OTTLA_PROFILE", plan)
        for each in servers:
            eventually(lambda each=each: _is_in_sync(each), lambda each=each: each.log[-2000:])
            assert each.layout.installed().cluster == self.join_file(each, plan).cluster
        brokers = with_admin(lambda admin: admin.describe_cluster()).brokers
        assert {each.address.host for each in brokers} == {each.name for each in servers}
        self.user.run("topic", "create", "arrived")


def wait_until_counted(server, *, is_running):
    def is_counted():
        brokers = with_admin(lambda admin: admin.describe_cluster()).brokers
        return all(b.is_fenced != is_running for b in brokers if b.address.host == server.name)

    eventually(is_counted)


def lose(server):
    """Wipe a server, and wait until the controller has fenced its brokers."""
    server.wipe()
    wait_until_counted(server, is_running=False)


def _comes_from(error, site):
    if isinstance(error, PrintedError):
        return all(each in error.message for each in site.parts)
    frames = traceback.walk_tb(error.__traceback__)
    return any(f.f_code.co_filename == site.file and n in site.lines for f, n in frames)


def _is_in_sync(server):
    try:
        return server_health(server.layout, synced=True)
    except click.ClickException:
        return None
