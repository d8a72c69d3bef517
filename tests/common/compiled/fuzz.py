"""Give damaged batches to the compiled modules, built with GCC's sanitizers.

``python -m tests.common.compiled.fuzz --seconds 15`` builds a copy of the package, and runs seeds
there. It fails for an invalid memory access, undefined behaviour, or an error that is not Ottla's.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from itertools import count
from pathlib import Path

from tests.support.repository import ROOT

# Python compiles extensions with -fwrapv or its like, so signed overflow is defined; and mypyc
# itself shifts negative numbers.
SANITIZERS = "-fsanitize=address,undefined -fno-sanitize=shift-base -fno-sanitize-recover=all"


def build_copy(folder: Path) -> None:
    """Compile a copy of the package with the sanitizers."""
    ignored = shutil.ignore_patterns("__pycache__", "build_*")
    shutil.copytree(ROOT / "ottla", folder / "ottla", ignore=ignored)
    for name in ("setup.py", "pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, folder)
    subprocess.run(
        [sys.executable, "setup.py", "--quiet", "build_ext", "--inplace"],
        cwd=folder,
        env=os.environ | {"CPPFLAGS": SANITIZERS, "LDFLAGS": SANITIZERS},
        check=True,
    )


def run_in(folder: Path) -> int:
    """Run this program again with the copy."""
    library = subprocess.check_output(["gcc", "-print-file-name=libasan.so"], text=True).strip()
    variables = {
        "LD_PRELOAD": library,
        "ASAN_OPTIONS": "detect_leaks=0",  # Python frees little at its exit.
        "PYTHONMALLOC": "malloc",  # The sanitizer cannot see inside Python's own pools.
        "PYTHONPATH": f"{folder}:{ROOT}",
    }
    command = [sys.executable, "-P", "-m", __spec__.name, "--sanitized", *sys.argv[1:]]
    return subprocess.run(command, env=os.environ | variables, check=False).returncode


def run_seeds(first: int, seconds: float) -> None:
    """Run seeds until the time is up."""
    from ottla.common.record import reader  # noqa: PLC0415 -- from the copy
    from tests.common.compiled.outcomes import outcomes  # noqa: PLC0415

    assert reader.__file__.endswith(".so")
    assert not reader.__file__.startswith(str(ROOT))
    end, rejections = time.monotonic() + seconds, 0
    for seed in count(first):
        try:
            rejections += sum(isinstance(outcome, Exception) for _, outcome in outcomes(seed))
        except Exception as error:
            error.add_note(f"with --seed {seed}")
            raise
        if time.monotonic() > end:
            break
    print(f"{seed - first + 1:,} batches, {rejections:,} rejections, and no report of a sanitizer")


def main() -> int:
    """Return 1 if anything failed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=15.0)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--sanitized", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.sanitized:
        run_seeds(arguments.seed, arguments.seconds)
        return 0
    with tempfile.TemporaryDirectory() as folder:
        build_copy(Path(folder))
        return run_in(Path(folder))


if __name__ == "__main__":
    sys.exit(main())
