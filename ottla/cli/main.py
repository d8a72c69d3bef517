"""The ``ottla`` command: its subcommands, error reporting and exit statuses.

A subcommand is imported only when it runs, so ``ottla --help`` does not load gRPC.

Every error is reported here, once: a message on standard error and an exit status.

=====  ======================================================================
    0  done
    1  the command failed; the message gives the reason and the remedy
    2  the command line itself is invalid
  130  interrupted with Ctrl-C
  141  the reader of the output has exited, as in ``ottla consume t | head``
=====  ======================================================================
"""

import os
import sys
from collections.abc import Sequence
from typing import Final

import click

from ottla import __version__
from ottla.cli.connection import Connection, connection_options, is_on_server
from ottla.cli.failure import INTERRUPTED, CommandError
from ottla.cli.lazy_group import LazyCommand, LazyGroup
from ottla.cli.output import guard_output, say
from ottla.common import compiled
from ottla.model.errors import OttlaError

WIDTH_MAX: Final = 100
READER_GONE: Final = 141

_ADVICE_FOR_A_LAPTOP: Final = " ('ottla up' starts one)"
_ADVICE_FOR_A_SERVER: Final = (
    "to reach the cluster of this server, use sudo without connection options, or use --profile; "
    "'systemctl status ottla-server' shows whether its brokers run"
)

_COMMANDS: Final = {
    "up": LazyCommand("ottla.cli.server.up:up", "Run a cluster on this machine.", needs_unix=True),
    "broker": LazyCommand("ottla.cli.server.broker:broker", "Run one broker.", needs_unix=True),
    "server": LazyCommand(
        "ottla.cli.deployment.commands:server", "Install and change a cluster on your own servers."
    ),
    "health": LazyCommand(
        "ottla.cli.server.health:health",
        "Check whether the local broker is ready.",
        needs_unix=True,
    ),
    "cluster": LazyCommand(
        "ottla.cli.cluster.commands:cluster",
        "Show cluster status, reassign partitions and manage brokers.",
    ),
    "doctor": LazyCommand(
        "ottla.cli.doctor.command:doctor", "Diagnose a cluster and suggest fixes."
    ),
    "certs": LazyCommand(
        "ottla.cli.certificates.commands:certs", "Create and renew certificates for mutual TLS."
    ),
    "topic": LazyCommand(
        "ottla.cli.topic.commands:topic",
        "Create, list, describe, alter, reassign, empty and delete topics.",
    ),
    "produce": LazyCommand(
        "ottla.cli.records.produce:produce", "Send files or standard input to a topic."
    ),
    "consume": LazyCommand("ottla.cli.records.consume:consume", "Print the records of a topic."),
    "key": LazyCommand(
        "ottla.cli.key.commands:key_group", "Read, write and list the keys of a topic."
    ),
    "sql": LazyCommand(
        "ottla.cli.records.sql:sql", "Query topics with SQL, and export them as CSV or Parquet."
    ),
    "group": LazyCommand(
        "ottla.cli.group.commands:group",
        "Show consumer groups and their lag, and reset their offsets.",
    ),
    "queue": LazyCommand(
        "ottla.cli.queue.commands:queue",
        "Manage queues and their dead letters.",
    ),
    "schema": LazyCommand(
        "ottla.cli.schema.commands:schema",
        "List, register, check, compare, delete and copy schemas.",
    ),
    "transaction": LazyCommand(
        "ottla.cli.transaction.commands:transaction",
        "List, describe and abort transactions.",
    ),
    "backup": LazyCommand(
        "ottla.cli.backup.commands:backup",
        "Create, list, verify and prune backups of a cluster.",
        needs_unix=True,
    ),
    "restore": LazyCommand(
        "ottla.cli.backup.commands:restore",
        "Restore a cluster or one topic from a backup.",
        needs_unix=True,
    ),
    "erase": LazyCommand(
        "ottla.cli.erase.commands:erase",
        "Erase the records of keys, offsets or times, and prove it.",
        needs_unix=True,
    ),
    "archive": LazyCommand(
        "ottla.cli.archive.commands:archive",
        "Verify and repair the archive of a cluster.",
        needs_unix=True,
    ),
    "mirror": LazyCommand(
        "ottla.cli.mirror.commands:mirror",
        "Copy topics from Kafka or another Ottla, with their offsets.",
        needs_unix=True,
    ),
    "connect": LazyCommand(
        "ottla.cli.connect.commands:connect",
        "Copy databases and other clusters into topics with Kafka Connect. Needs Java.",
    ),
    "acl": LazyCommand("ottla.cli.access.commands:acl", "Manage access control rules (ACLs)."),
    "quota": LazyCommand(
        "ottla.cli.access.quotas:quota", "Manage quotas on throughput, requests and connections."
    ),
    "user": LazyCommand("ottla.cli.access.commands:user", "Manage users and their passwords."),
    "settings": LazyCommand(
        "ottla.cli.settings:settings", "List the settings of topics and brokers."
    ),
    "log": LazyCommand("ottla.cli.log.commands:log", "Dump and verify log files.", needs_unix=True),
}


# "\b" keeps the lines below it as they are.
_HELP: Final = """Run and use Ottla, a replicated commit log for streams of events.

\b
ottla up                              start three brokers
ottla topic create web                create a topic
ottla produce web < access.log        send one record per line
ottla consume web --from-beginning    read them
"""


@click.group(
    cls=LazyGroup,
    help=_HELP,
    commands_by_name=_COMMANDS,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": WIDTH_MAX},
)
@click.version_option(__version__, message=f"ottla %(version)s ({compiled.description()})")
@connection_options
@click.pass_context
def cli(context: click.Context, connection: Connection) -> None:
    """Store the connection options for the subcommands."""
    context.obj = connection


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command line and exit with its status."""
    _fill_standard_streams()
    guard_output()
    # Read by gRPC when it is imported, which nothing has done yet: its core writes lines of its own
    # about each failed handshake, beside the one sentence that a command says.
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    status = run(sys.argv[1:] if arguments is None else arguments)
    try:
        sys.stdout.flush()
    except (CommandError, BrokenPipeError) as error:
        if status == 0 or isinstance(error, BrokenPipeError):
            status = _explained(error)
        # Python flushes once more at exit, and would complain again.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    sys.exit(status)


def run(arguments: Sequence[str]) -> int:
    """Run the command line; return its exit status, and print the reason if it is not 0."""
    if arguments and arguments[0] == "help":
        arguments = [*arguments[1:], "--help"]
    try:
        status: object = cli.main(args=list(arguments), prog_name="ottla", standalone_mode=False)
    except (click.ClickException, click.Abort, OttlaError, OSError, KeyboardInterrupt) as error:
        return _explained(error)
    except SystemExit:
        return READER_GONE  # click turns a broken pipe into this, and nothing else
    return status if isinstance(status, int) else 0


def _explained(error: BaseException) -> int:
    match error:
        case click.UsageError() if type(error).__name__ == "NoArgsIsHelpError":
            # By its name, for click has it from 8.2 on; before, that shows the help and succeeds.
            click.echo(error.format_message(), err=True)
            status = error.exit_code
        case click.UsageError():
            command = error.ctx.command_path if error.ctx else "ottla"
            text = error.format_message().rstrip(".").replace("integer range", "whole number")
            _complain(f"{text}; see '{command} --help'")
            status = error.exit_code
        case click.ClickException():
            _complain(error.format_message())
            status = error.exit_code
        case OttlaError():
            _complain(str(error))
            status = 1
        case click.Abort() | KeyboardInterrupt():
            status = INTERRUPTED
        case BrokenPipeError():
            status = READER_GONE
        case _:
            raise error  # a bug, not the world: show where
    return status


def _complain(text: str) -> None:
    if _ADVICE_FOR_A_LAPTOP in text and is_on_server():
        text = f"{text.replace(_ADVICE_FOR_A_LAPTOP, '')}\n{_ADVICE_FOR_A_SERVER}"
    for line in text.splitlines():
        say(f"ottla: {line}", level="ERROR")


def _fill_standard_streams() -> None:
    """Put ``/dev/null`` where a standard stream is closed.

    Otherwise the next file or socket takes its number, and prints and errors go into that.
    """
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        try:
            os.fstat(number)
        except OSError:
            opened = os.open(os.devnull, os.O_RDWR)
            assert opened == number, "the lowest free descriptor"
            setattr(sys, name, os.fdopen(opened, "r" if number == 0 else "w", closefd=False))
