"""A build is used only for the source that it was made from."""

import os
import shutil
import subprocess
import sys

import pytest

from ottla.common import compiled
from tests.support.repository import ROOT

pytestmark = pytest.mark.skipif(not compiled.is_compiled(), reason=compiled.description())

VARINT = compiled.source_of("ottla.common.record.varint")
PROGRAM = (
    "from ottla.common.record import varint; from ottla.common import compiled;"
    "print(varint.encode(1), compiled.description())"
)


@pytest.fixture
def copy(tmp_path):
    """Return a folder with the package, whose files are links."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "ottla", tmp_path / "ottla", ignore=ignored, copy_function=os.symlink)
    return tmp_path


def output_in(folder):
    return subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=folder, text=True)


def test_a_changed_source_runs_instead_of_its_old_build(copy):
    changed = (ROOT / VARINT).read_text() + "\ndef encode(number): return 'changed'\n"
    (copy / VARINT).unlink()
    (copy / VARINT).write_text(changed)

    assert output_in(copy).startswith("changed interpreted")


def test_a_build_that_lacks_a_file_is_not_used(copy):
    next(copy.glob(f"ottla/common/compiled/{compiled.build_name()}/**/keys.*.so")).unlink()

    assert output_in(copy).startswith(r"b'\x02' interpreted")
