"""Line coverage over any checks, including child processes that are killed.

``start`` makes every process of the checkout's environments record; ``report`` prints the share
per package and the functions that never ran; ``stop`` ends the recording. The source must not
change in between.

Run ``.venv/bin/python -m tests.checks.reached start``, then any checks, then the same with
``report``, and with ``stop``.
"""

import argparse
import ast
import hashlib
import marshal
import shutil
import sys
from collections import Counter
from pathlib import Path

from tests.support.repository import ROOT

DATA = ROOT / "build" / "reached"
GENERATED = ("ottla/v1/", "ottla/common/wire/messages/")
HOOK = "_ottla_reached"


def sources():
    paths = sorted(ROOT.glob("ottla/**/*.py"))
    return [path for path in paths if not str(path.relative_to(ROOT)).startswith(GENERATED)]


def digest():
    return hashlib.sha256(b"".join(path.read_bytes() for path in sources())).hexdigest()


def environments():
    return sorted(ROOT.glob(".venv*/lib/python3.*/site-packages"))


def start():
    starts, size = {}, 0
    for path in sources():
        starts[str(path)] = size
        size += path.read_bytes().count(b"\n") + 2
    DATA.mkdir(parents=True, exist_ok=True)
    if not (DATA / "digest").exists() or (DATA / "digest").read_text() != digest():
        (DATA / "index").write_bytes(marshal.dumps(starts))
        (DATA / "marks").write_bytes(bytes(size))
        (DATA / "digest").write_text(digest())
    for packages in environments():
        shutil.copy(Path(__file__).with_name("recorder.py"), packages / f"{HOOK}.py")
        (packages / f"{HOOK}.pth").write_text(f"import {HOOK}; {HOOK}.record({str(DATA)!r})\n")


def stop():
    for packages in environments():
        for path in packages.glob(f"{HOOK}.*"):
            path.unlink()


def is_executable(node):
    """Docstrings, ``...``, bare annotations and declarations of scope compile to nothing."""
    match node:
        case ast.Expr(ast.Constant()) | ast.AnnAssign(value=None) | ast.Global() | ast.Nonlocal():
            return False
    return isinstance(node, ast.stmt)


def statements(node):
    for child in ast.iter_child_nodes(node):
        if is_executable(child):
            yield child
        if not (isinstance(child, ast.If) and ast.unparse(child.test) == "TYPE_CHECKING"):
            yield from statements(child)


def report():
    if not (DATA / "digest").exists() or (DATA / "digest").read_text() != digest():
        sys.exit(
            "nothing was recorded for this source; run `python -m tests.checks.reached start` first"
        )
    starts = marshal.loads((DATA / "index").read_bytes())
    marks = (DATA / "marks").read_bytes()
    total, reached, missed = Counter(), Counter(), []
    for path in sources():
        name, first = path.relative_to(ROOT), starts[str(path)]
        ran = {
            node: any(marks[first + node.lineno : first + node.end_lineno + 1])
            for node in statements(ast.parse(path.read_bytes()))
        }
        for package in (name.parts[1], "total"):
            total[package] += len(ran)
            reached[package] += sum(ran.values())
        missed += [f"{name}:{node.lineno}\n" for node in ran if not ran[node]]
        for node in ran:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                body = [ran[statement] for statement in statements(node)]
                if body and not any(body):
                    print(f"never ran: {name}:{node.lineno} {node.name}")
    (DATA / "missed.txt").write_text("".join(missed))
    for package in sorted(+total, key=lambda package: (package == "total", package)):
        print(
            f"{package:14} {total[package]:7,} statements {reached[package] / total[package]:7.1%}"
        )
    print(f"The statements that never ran are in {DATA.relative_to(ROOT)}/missed.txt")


if __name__ == "__main__":
    actions = {action.__name__: action for action in (start, report, stop)}
    parser = argparse.ArgumentParser(prog="python -m tests.checks.reached", description=__doc__)
    parser.add_argument("action", choices=actions)
    actions[parser.parse_args().action]()
