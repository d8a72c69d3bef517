"""Options and help of ``ottla log``; ``log_dump`` and ``log_verify`` implement it."""

from pathlib import Path

import click


@click.group
def log() -> None:
    """Dump and verify log files."""


@log.command
@click.argument("path", type=click.Path(path_type=Path), metavar="DIR-or-FILE")
@click.option("--records", is_flag=True, help="Show and check every record, not only batches.")
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line.")
def dump(path: Path, *, records: bool, as_json: bool) -> int:
    """Print the contents of log files, and check them for corruption.

    The path can be a segment, an index, a checkpoint, a partition directory or a whole data
    directory. The command only reads, so it is safe while the broker runs. The exit status is 1 if
    it finds corruption, which it marks NOT SOUND.
    """
    from ottla.cli.log.dump import dump_log  # noqa: PLC0415 -- brings the storage code along

    return dump_log(path, records=records, as_json=as_json)


@log.command
@click.argument("path", type=click.Path(path_type=Path), metavar="DIR")
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line.")
def verify(path: Path, *, as_json: bool) -> int:
    """Check batches, indexes, checkpoints and metadata for corruption.

    DIR is a data directory or a partition directory. The command prints each problem and a summary.
    It only reads, so it is safe while the broker runs. The exit status is 0 if everything is
    intact, 1 for corruption, and 2 if DIR could not be read.
    """
    from ottla.cli.log.verify import verify_logs  # noqa: PLC0415 -- brings the storage code along

    return verify_logs(path, as_json=as_json)
