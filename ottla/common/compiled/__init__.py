"""Chooses between the two forms of the loops over records: compiled, or interpreted.

The modules in :data:`MODULES` are plain typed Python. If there is a C compiler, the installation
compiles them with mypyc into a folder beside this file, which is named after a digest of their
source. They are imported from there only while the source has that digest, so an old build never
shadows a changed file. Otherwise the same source runs interpreted.

A compiled module sees all other modules as untyped, so it copies none of their constants. Its
functions check the types of their arguments, and its classes cannot be subclassed or patched.

The build script runs this file before the package is installed, so it imports nothing of Ottla.
"""

import os
import sys
from binascii import crc32
from collections.abc import Sequence
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, ModuleSpec

MODULES = (
    "ottla.broker.grpc.record_messages",
    "ottla.broker.http.api.decoding",
    "ottla.broker.http.api.encoding",
    "ottla.cli.records.json_output",
    "ottla.cli.records.line_records",
    "ottla.cli.records.record_json",
    "ottla.client.consumer.raw_records",
    "ottla.client.headers",
    "ottla.cluster.serving.publish.plan",
    "ottla.common.record.builder",
    "ottla.common.record.editing",
    "ottla.common.record.key_hash",
    "ottla.common.record.keys",
    "ottla.common.record.packed",
    "ottla.common.record.positions",
    "ottla.common.record.reader",
    "ottla.common.record.varint",
    "ottla.common.schemas.codec.framing",
    "ottla.storage.keys.entries",
)

LIBRARY = "library"
"""mypyc puts the code of all modules into one file, whose name begins with this."""

HOW_TO_COMPILE = "install a C compiler and Python's headers, and then install Ottla again"

_FOLDER = os.path.dirname(__file__)
_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(_FOLDER)))


def source_of(module: str) -> str:
    """Return the path of a module's source, relative to the folder that contains ``ottla``."""
    return os.path.join(*module.split(".")) + ".py"


@cache
def build_name() -> str:
    """Return the name of the folder with the compiled form of the present source."""
    digest = size_bytes = 0
    for module in MODULES:
        with open(os.path.join(_ROOT, source_of(module)), "rb") as file:
            source = file.read()
        digest, size_bytes = crc32(source, digest), size_bytes + len(source)
    return f"build_{digest:08x}_{size_bytes}"


@cache
def is_compiled() -> bool:
    """Return whether the present source has been compiled for this Python."""
    return all(os.path.exists(_built(name)) for name in (f"{LIBRARY}__mypyc", *MODULES))


def description() -> str:
    """Return the form that runs, for people."""
    return "compiled" if is_compiled() else f"interpreted, which is slower; {HOW_TO_COMPILE}"


def _built(name: str) -> str:
    return os.path.join(_FOLDER, build_name(), *name.split(".")) + EXTENSION_SUFFIXES[0]


class Finder:
    """Lets Python import the compiled modules; ``ottla/__init__.py`` installs it."""

    @staticmethod
    def find_spec(
        name: str, _path: Sequence[str] | None, _target: object = None
    ) -> ModuleSpec | None:
        """Return the compiled form of a module, or ``None`` for Python's usual search."""
        if name not in MODULES or not is_compiled():
            return None
        return ModuleSpec(name, ExtensionFileLoader(name, _built(name)), origin=_built(name))


def install() -> None:
    """Prefer the compiled modules from now on."""
    sys.meta_path.insert(0, Finder())
