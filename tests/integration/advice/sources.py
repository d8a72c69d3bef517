"""Finds the ``ottla ...`` commands in the package's messages, help texts and console templates."""

import ast
import re
from functools import cache
from pathlib import Path
from typing import NamedTuple

import click

import ottla
from ottla.cli.main import cli

PACKAGE = Path(ottla.__file__).parent

VALUE = "\u2026"
"""Stands for a value that a message fills in."""

_START = re.compile(rf"(?<![\w/.-])ottla (?=[a-z]|--?[a-z]|{VALUE} [a-z])")
_ENDS = {"'": "'", "`": "`", "(": r"\)"}
_END_OF_UNQUOTED = r'\n|  |;|<|"|\.?$'
_HELP_NAMES = {"help", "documentation", "_HELP"}


class Advice(NamedTuple):
    source: str
    """The file, relative to the package."""
    command: str
    """Without the word ``ottla``."""
    lead_in: str
    """The fixed text just before it."""
    is_help: bool

    @property
    def key(self):
        return self.source, shape(self.command)


def commands_in(text):
    """Yield each command in a text, and the text before it."""
    for start in _START.finditer(text):
        before, rest = text[: start.start()], text[start.end() :]
        end = re.search(_ENDS.get(before[-1:], _END_OF_UNQUOTED), rest)
        yield rest[: end.start()] if end else rest, before


def path_of(command):
    """Return the names of the subcommands, after any options that precede them."""
    words, path, current = command.split(), [], cli
    while words and words[0].startswith(("-", VALUE)):
        del words[: 1 if words[0] == VALUE else 2]
    for word in words:
        if not isinstance(current, click.Group):
            break
        path.append(word)
        current = current.get_command(click.Context(current), word)
    return path


def shape(command):
    """Return the subcommand and its options without values: ``cluster rebalance --cancel``."""
    path = " ".join(path_of(command))
    options = re.findall(r"(?<= )--[a-z-]+", command.partition(path)[2])
    return " ".join([path, *dict.fromkeys(options)])


@cache
def all_advice():
    found = []
    for file in sorted((*PACKAGE.rglob("*.py"), *PACKAGE.rglob("*.html"))):
        content = file.read_text()
        if "ottla " not in content.replace("from ottla ", ""):
            continue
        if file.suffix == ".py":
            texts = _strings(ast.parse(content), is_help=False)
        else:
            texts = [(re.sub(r"\{\{.*?\}\}|\{%.*?%\}", VALUE, content), False)]
        source = file.relative_to(PACKAGE).as_posix()
        found += [
            Advice(source, command, re.split(f"[{VALUE}\n]", before)[-1][-30:], is_help)
            for text, is_help in texts
            for command, before in commands_in(text)
        ]
    return found


def commands_of_findings():
    """Return ``(FILE:FUNCTION, shape)`` for each place where a check writes a command."""
    found = []
    for source, tree in _checks():
        for node in tree.body:
            place = f"{source}:{getattr(node, 'name', '')}"
            texts = [text for text, _ in _strings(node, is_help=False)]
            found += [(place, shape(each)) for text in texts for each, _ in commands_in(text)]
            found += [
                (place, text)  # the command of another program
                for argument in _command_arguments(node)
                for text, _ in _strings(argument, is_help=False)
                if text and not text.startswith("ottla ")
            ]
    return found


def findings_with_commands():
    """Return the file of each finding that is built with a command, wherever that is written."""
    return [source for source, tree in _checks() for _ in _command_arguments(tree)]


def _checks():
    for file in sorted((PACKAGE / "tools/health").glob("*.py")):
        yield file.relative_to(PACKAGE).as_posix(), ast.parse(file.read_text())


def _command_arguments(tree):
    nodes = ast.walk(tree)
    return [each.value for each in nodes if isinstance(each, ast.keyword) and each.arg == "command"]


def _strings(node, *, is_help):
    """Yield the string literals other than docstrings, and whether each is a help text."""
    if isinstance(node, ast.JoinedStr):
        parts = (each.value if isinstance(each, ast.Constant) else VALUE for each in node.values)
        yield "".join(parts), is_help
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value, is_help
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        name = getattr(node, "arg", None) or getattr(getattr(node, "target", None), "id", None)
        for child in ast.iter_child_nodes(node):
            yield from _strings(child, is_help=is_help or name in _HELP_NAMES)
