"""Each private name of another library that Ottla uses is listed, and checked before its use.

The source is searched as text, because walking all syntax trees would take several seconds.
"""

import re
import sys
from functools import cache
from importlib import import_module

import pytest
from django.core.exceptions import ImproperlyConfigured

from ottla.common.runtime.private_names import PRIVATE_NAMES, has_name
from tests.support.repository import ROOT

PACKAGE = ROOT / "ottla"
OURS = ("ottla", "simulation")
UNCHECKED = (
    "ottla.v1.",
    "ottla.common.wire.messages.",
    "ottla.controller.raft.",  # checks the exact version of PySyncObj
    "simulation.faults.planted.",  # plants bugs in Ottla's own objects
)

PRIVATE = r"_(?!ottla_)[A-Za-z]\w*"
USED = re.compile(rf"[\w)\]]\.({PRIVATE})")
DEFINED = re.compile(rf"(?:def|class) ({PRIVATE})|(?:self\.|\n *)({PRIVATE})(?=(?:, \S+)*(?::| =))")
IMPORT = re.compile(r"\n *(?:from ([\w.]+) )?import (\([^)]*\)|[^#\n]*)")
NEED_NO_CHECK = {
    *("_asdict", "_field_defaults", "_fields", "_make", "_replace"),  # documented, of named tuples
    *("_current_frames", "_exit", "_thread", "_PARTITION_EOF"),  # documented too
    *("_fail_chain", "_success_was_stored"),  # used only in the versions of Celery that have them
    "_typeshed",  # for mypy
    *("_loop", "_of_kind", "_wait"),  # Ottla's own, which this search mistakes for a library's
}
KNOWN = NEED_NO_CHECK | set(re.findall(r"\w+", str(PRIVATE_NAMES)))


@cache
def sources():
    modules = {
        ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts): path
        for path in (*PACKAGE.rglob("*.py"), *ROOT.glob("simulation/**/*.py"))
    }
    return {
        name: path.read_text() for name, path in modules.items() if not name.startswith(UNCHECKED)
    }


@cache
def imports_of(module):
    """Return dotted names, without the aliases that they get."""
    found = set()
    for parent, names in IMPORT.findall(sources()[module]):
        for name in re.findall(r"[\w.]+", re.sub(r"as \w+", "", names)):
            found |= {parent, f"{parent}.{name}"} if parent else {name}
    return found


@cache
def defined_in(module):
    return {"".join(groups) for groups in DEFINED.findall(sources()[module])}


def is_ours(name, module, depth=2):
    """Whether the module defines the name, or one that it imports, directly or through another."""
    imported = imports_of(module) & sources().keys() if depth else ()
    return name in defined_in(module) or any(is_ours(name, each, depth - 1) for each in imported)


def test_private_names_that_ottla_imports_reads_or_sets_are_listed():
    unlisted = set()
    for module, text in sources().items():
        foreign = " ".join(each for each in imports_of(module) if not each.startswith(OURS))
        code = re.sub(r"``.*?``|\b(ottla|simulation)\.[\w.]+", "", text)
        names = {*USED.findall(code), *re.findall(rf"\b{PRIVATE}", foreign)} - KNOWN
        unlisted |= {f"{module}: {name}" for name in names if not is_ours(name, module)}

    assert not unlisted


def may_extend_a_library(module):
    libraries = {each.partition(".")[0] for each in imports_of(module)} - sys.stdlib_module_names
    base = r"\w" if libraries - {*OURS, "msgspec"} else r"[a-z]+\."
    return re.search(rf"\nclass \w+\({base}", sources()[module])


def classes_in(module):
    try:
        members = vars(import_module(module)).values()
    except ModuleNotFoundError:  # an extra with an environment of its own
        return []
    except ImproperlyConfigured:  # Django's models, which need a project
        return []
    # isinstance would load Django's lazy settings.
    return [each for each in members if issubclass(type(each), type) and each.__module__ == module]


@pytest.mark.slow
def test_private_names_that_ottla_overrides_or_inherits_are_listed():
    unlisted = set()
    for module in filter(may_extend_a_library, sources()):
        names = set(re.findall(rf"(?:def |self\.)({PRIVATE})", sources()[module])) - KNOWN
        bases = {base for cls in classes_in(module) for base in cls.__mro__}
        owners = {f"{base.__module__}:{base.__name__}" for base in bases}
        unlisted |= {
            f"{module}: {owner}.{name}"
            for owner in owners
            for name in names
            if not owner.startswith(OURS) and has_name(owner, name)
        }

    assert not unlisted


def test_each_entry_of_the_list_is_required_somewhere():
    text = "".join(sources().values())

    assert set(re.findall(r'require_private_names\("(.*?)"\)', text)) == PRIVATE_NAMES.keys()
