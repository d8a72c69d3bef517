"""Builds and runs Porcupine, a linearizability checker, with the model in ``porcupine_model``."""

import subprocess
from collections.abc import Sequence
from enum import StrEnum
from functools import cache
from pathlib import Path

import msgspec
import pytest

from compat.installation import ROOT
from compat.system_packages import download, need_toolchains
from compat.verdict import NotAvailableError
from simulation.checks.key_history import PartitionHistory

SEARCH_MAX_S = 60.0
"""Per history. One of half a minute usually takes less than a second."""


class Verdict(StrEnum):
    LINEARIZABLE = "Ok"
    NOT_LINEARIZABLE = "Illegal"
    INCONCLUSIVE = "Unknown"


@cache
def build() -> Path:
    """Return the program; raises ``NotAvailableError`` or ``SetupFailedError``."""
    need_toolchains("go")
    program, source = ROOT / "build" / "porcupine", Path(__file__).with_name("porcupine_model")
    download("go", "build", "-buildvcs=false", "-o", program, ".", cwd=source)
    return program


def skip_without_porcupine() -> None:
    """Report a test as not run if this machine cannot get Go or the module."""
    try:
        build()
    except NotAvailableError as error:
        pytest.skip(str(error))


def judge(histories: Sequence[PartitionHistory], timeout_s: float = SEARCH_MAX_S) -> list[Verdict]:
    """Return a verdict for each history."""
    lines = subprocess.check_output(
        [build(), f"-timeout={timeout_s}s"], input=msgspec.json.Encoder().encode_lines(histories)
    ).split()
    assert len(lines) == len(histories), lines
    return [Verdict(line.decode()) for line in lines]
