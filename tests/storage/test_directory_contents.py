"""The files of a data directory are added up by what they hold, and other files are left out."""

import os

import pytest

from ottla.common.runtime.machine import allocated_files
from ottla.model.limits import KIB, MIB
from ottla.storage.directory.contents import measure_contents

UNIQUE = "0f" * 16


def measured(directory, path):
    """Return the fields that count a file of 1 MiB at ``path``."""
    for each, content in (("web-0/partition.metadata", b""), (path, os.urandom(MIB))):
        (directory / each).parent.mkdir(exist_ok=True)
        (directory / each).write_bytes(content)
    contents = measure_contents(directory, allocated_files)
    fields = ("live_bytes", "deleted_bytes", "kept_bytes", "archive_cache_bytes")
    return [name for name in fields if getattr(contents, name) > 512 * KIB]


@pytest.mark.parametrize(
    ("path", "field"),
    [
        ("web-0/0.log", "live_bytes"),
        ("journal/1", "live_bytes"),
        ("metadata/journal", "live_bytes"),
        ("web-0/0.log.deleted", "deleted_bytes"),
        (f"web-1.{UNIQUE}-delete/0.log", "deleted_bytes"),
        (f"web-1.{UNIQUE}-stray/0.log", "kept_bytes"),
        (f"web-1.{UNIQUE}-damaged/0.log.deleted", "kept_bytes"),
        (f"web-1.{UNIQUE}-truncated/0.log", "kept_bytes"),
        (f"web-1.{UNIQUE}-uncommitted/0.log", "kept_bytes"),
        ("archive-cache/1", "archive_cache_bytes"),
    ],
)
def test_file_is_counted_once_by_its_kind(tmp_path, path, field):
    assert measured(tmp_path, path) == [field]


@pytest.mark.parametrize("path", ["core", "backup-2026/0.log", "lost+found/1"])
def test_file_that_no_broker_created_is_not_counted(tmp_path, path):
    assert measured(tmp_path, path) == []
