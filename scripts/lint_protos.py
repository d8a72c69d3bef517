"""Check the ``.proto`` files for what generated clients need; it runs in ``make check``.

The rules follow those of ``buf lint`` that the released names allow, and need only protoc.
A file is public if it is in ``proto/ottla/v1``.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Generator, Iterator
from pathlib import Path

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    EnumDescriptorProto,
    FileDescriptorProto,
    FileDescriptorSet,
)

ROOT = Path(__file__).resolve().parent.parent

PASCAL_CASE = re.compile(r"([A-Z][a-z0-9]+)+")
SNAKE_CASE = re.compile(r"[a-z][a-z0-9]*(_[a-z0-9]+)*")
UPPER_CASE = re.compile(r"[A-Z][A-Z0-9]*(_[A-Z0-9]+)*")


def main() -> int:
    """Print the problems; return 1 if there are any."""
    wiring = (ROOT / "ottla" / "broker" / "grpc").glob("*.py")
    found = list(problems(ROOT / "proto", "".join(path.read_text() for path in wiring)))
    for problem in found:
        print(problem, file=sys.stderr)
    return 1 if found else 0


def problems(root: Path, server_source: str) -> Iterator[str]:
    """Yield what is wrong below ``root``; ``server_source`` registers the public services."""
    with tempfile.TemporaryDirectory() as directory:
        # The public files are compiled alone, so that they cannot import an internal one.
        public = yield from _compile([root], Path(directory) / "public")
        internal = yield from _compile([root / "internal", root], Path(directory) / "internal")
    imported = {name for file in public for name in file.dependency}
    for file in public:
        served = [f"add_{each.name}Servicer_to_server" in server_source for each in file.service]
        if not (all(served) if served else file.name in imported):
            yield f"{file.name}: clients cannot use it; move it to proto/internal/ottla/v1"
        yield from (f"{file.name}: {problem}" for problem in _option_problems(file))
    for file in (*public, *internal):
        yield from (f"{file.name}: {problem}" for problem in _name_problems(file))


def _compile(roots: list[Path], output: Path) -> Generator[str, None, list[FileDescriptorProto]]:
    """Compile the files of the first root; yield protoc's errors and warnings."""
    files = sorted(str(path.relative_to(roots[0])) for path in roots[0].glob("ottla/v1/*.proto"))
    protoc = [sys.executable, "-m", "grpc_tools.protoc", *(f"-I{root}" for root in roots)]
    done = subprocess.run(
        [*protoc, f"-o{output}", *files], capture_output=True, text=True, check=False
    )
    yield from done.stderr.splitlines()
    if done.returncode:
        yield f"protoc failed for {roots[0]}"
        return []
    return list(FileDescriptorSet.FromString(output.read_bytes()).file)


def _option_problems(file: FileDescriptorProto) -> Iterator[str]:
    expected = {
        "csharp_namespace": "Ottla.V1",
        "go_package": "ottla/v1;ottlav1",
        "java_multiple_files": True,
        "java_outer_classname": Path(file.name).stem.title().replace("_", "") + "Proto",
        "java_package": "ottla.v1",
    }
    for name, value in expected.items():
        if getattr(file.options, name) != value:
            yield f"add: option {name} = {json.dumps(value)};"


def _name_problems(file: FileDescriptorProto) -> Iterator[str]:
    if (file.syntax, file.package) != ("proto3", "ottla.v1"):
        yield "use syntax proto3 and package ottla.v1"
    names = [(Path(file.name).stem, SNAKE_CASE)]
    for service in file.service:
        names += [(each.name, PASCAL_CASE) for each in (service, *service.method)]
    for each in (*file.message_type, *file.enum_type):
        names += _names(each)
    for name, pattern in names:
        if not pattern.fullmatch(name):
            yield f"the name {name} must match {pattern.pattern}"


def _names(of: DescriptorProto | EnumDescriptorProto) -> Iterator[tuple[str, re.Pattern[str]]]:
    yield of.name, PASCAL_CASE
    if isinstance(of, EnumDescriptorProto):
        yield from ((value.name, UPPER_CASE) for value in of.value)
        return
    yield from ((field.name, SNAKE_CASE) for field in of.field)
    for nested in (*of.nested_type, *of.enum_type):
        yield from _names(nested)


if __name__ == "__main__":
    sys.exit(main())
