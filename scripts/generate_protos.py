"""Generate ``ottla/v1`` from the ``.proto`` files, or check that it is fresh.

There are two import roots: ``proto`` for the public API, and ``proto/internal`` for what only
brokers use. Below its root, the path of a file mirrors the import path of the generated code, so
the generated modules import one another without rewriting. The public files are copied there too,
so that users can generate clients from an installed package.

Both compilers put a check on top of their modules that refuses every library older than
themselves, whether or not the code would run with it. People have other packages beside Ottla that
keep them at older ones, so the checks are cut out; that the code runs with the oldest versions
in ``pyproject.toml`` is tried instead (``scripts/try_versions``).
"""

import argparse
import filecmp
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SOURCES = (ROOT / "proto", ROOT / "proto" / "internal")
GENERATED = ROOT / "ottla" / "v1"


CHECKS = {
    "*_pb2.py": (
        r"from google\.protobuf import runtime_version as _runtime_version\n",
        r"_runtime_version\.ValidateProtobufRuntimeVersion\(\n(?:    .*\n)+\)\n",
    ),
    "*_pb2_grpc.py": (
        r"import warnings\n",
        r"GRPC_GENERATED_VERSION = (?:.*\n)+?if _version_not_supported:\n(?:    .*\n)+",
    ),
}
"""What is cut out of generated modules, by their names; each stands there once."""


def main() -> int:
    """Write the generated package, or with ``--check`` compare it; 1 if it is stale."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="compare and change nothing")
    check: bool = parser.parse_args().check
    with tempfile.TemporaryDirectory() as directory:
        fresh = Path(directory) / "ottla" / "v1"
        _generate(Path(directory))
        if check:
            return _compare(fresh)
        for stale in _generated():
            stale.unlink()
        GENERATED.mkdir(exist_ok=True)
        for path in fresh.iterdir():
            shutil.copy(path, GENERATED / path.name)
    return 0


def _generate(target: Path) -> None:
    protos = sorted(
        str(path.relative_to(root)) for root in SOURCES for path in root.glob("ottla/v1/*.proto")
    )
    plugin_path = Path(sys.executable).parent
    subprocess.run(
        [
            sys.executable,
            "-m",
            "grpc_tools.protoc",
            *(f"-I{root}" for root in SOURCES),
            f"--plugin=protoc-gen-mypy_grpc={plugin_path / 'protoc-gen-mypy_grpc'}",
            f"--python_out={target}",
            f"--pyi_out={target}",
            f"--grpc_python_out={target}",
            f"--mypy_grpc_out={target}",
            *protos,
        ],
        check=True,
    )
    for path in SOURCES[0].glob("ottla/v1/*.proto"):
        shutil.copy(path, target / "ottla" / "v1")
    for names, checks in CHECKS.items():
        for path in target.rglob(names):
            text = path.read_text()
            for check in checks:
                text, count = re.subn(check, "", text)
                assert count == 1, f"protoc writes its check differently now: {path.name}, {check}"
            path.write_text(text)


def _generated() -> list[Path]:
    return [*GENERATED.glob("*_pb2*"), *GENERATED.glob("*.proto")]


def _compare(fresh: Path) -> int:
    expected = {path.name for path in fresh.iterdir()}
    present = {path.name for path in _generated()}
    _, different, _ = filecmp.cmpfiles(fresh, GENERATED, expected & present, shallow=False)
    stale = sorted(different) + sorted(expected ^ present)
    if stale:
        print(f"stale in ottla/v1: {', '.join(stale)}; run `make proto`", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
