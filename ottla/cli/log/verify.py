"""Implements ``ottla log verify``: prints each problem as it is found, then a summary."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.log.dump import note_journal
from ottla.cli.output import write_output
from ottla.cli.status_line import Progress
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.read_only import ReadOnlyFileSystem
from ottla.controller.raft.verification import verify_metadata
from ottla.model.wording import as_size
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from ottla.storage.dump.items import Finding
from ottla.storage.dump.verification import Verified, is_data_directory, verify

NOT_VERIFIED: Final = 2
"""Exit status if the directory could not be looked at, so that it is not taken for damaged."""


class NotVerifiedError(CommandError):
    """There is nothing to check, or it cannot be read."""

    exit_code = NOT_VERIFIED


def verify_logs(path: Path, *, as_json: bool) -> int:
    """Check what is in ``path``; return 0 if it is sound, and 1 if something is not."""
    file_system = ReadOnlyFileSystem()
    sums = Verified(path)
    try:
        if not is_data_directory(path, file_system=file_system):
            raise NotVerifiedError(
                f"{path} has neither partitions nor a meta.properties; specify a broker's data "
                "directory or a partition directory"
            )
        with Progress("verified") as progress:
            for verified in _verify_all(path, file_system):
                for finding in verified.findings:
                    write_output(_finding(finding, as_json=as_json).encode())
                _add(sums, verified)
                progress.advance(verified.records, verified.size_bytes)
    except OSError as error:
        raise NotVerifiedError(
            f"cannot read {error.filename or path}: {error.strerror}; specify a broker's data "
            "directory or a partition directory"
        ) from error
    write_output(_summary(sums, as_json=as_json).encode())
    note_journal(path)
    return 1 if sums.findings else 0


def _verify_all(path: Path, file_system: FileSystem) -> Iterator[Verified]:
    yield from verify(path, file_system=file_system)
    for file, size_bytes, reason in verify_metadata(
        path / METADATA_DIRECTORY, file_system=file_system
    ):
        findings = [] if reason is None else [Finding(file, None, reason)]
        yield Verified(file, files=1, size_bytes=size_bytes, findings=findings)


def _add(sums: Verified, verified: Verified) -> None:
    sums.partitions += verified.partitions
    sums.files += verified.files
    sums.batches += verified.batches
    sums.records += verified.records
    sums.size_bytes += verified.size_bytes
    sums.findings += verified.findings


def _finding(finding: Finding, *, as_json: bool) -> str:
    if not as_json:
        return f"NOT SOUND: {finding}\n"
    document = {
        "kind": "finding",
        "path": str(finding.path),
        "position": finding.position,
        "message": finding.message,
    }
    return f"{json.dumps(document)}\n"


def _summary(sums: Verified, *, as_json: bool) -> str:
    findings = len(sums.findings)
    if as_json:
        document = {
            "kind": "summary",
            "sound": not findings,
            "findings": findings,
            "partitions": sums.partitions,
            "files": sums.files,
            "batches": sums.batches,
            "records": sums.records,
            "size_bytes": sums.size_bytes,
        }
        return f"{json.dumps(document)}\n"
    verdict = f"NOT SOUND, findings: {findings:,}" if findings else "sound"
    return (
        f"{verdict}; partitions: {sums.partitions:,}, files: {sums.files:,}, "
        f"batches: {sums.batches:,}, records: {sums.records:,}, {as_size(sums.size_bytes)}\n"
    )
