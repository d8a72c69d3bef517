"""Has Sphinx build the repository's Markdown pages, and two generated references, as a site."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import click
from sphinx.application import Sphinx

import ottla
from ottla.cli.main import cli

project = html_title = "Ottla"
release = ottla.__version__
root_doc = "README"
include_patterns = ["*.md", "docs/**", "examples/**"]
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]
html_theme = "furo"
html_show_copyright = html_copy_source = False
myst_heading_anchors = 4
autodoc_default_options = {"members": True}
autodoc_mock_imports = ["django", "django_tasks", "quixstreams", "confluent_kafka", "httpx"]
autoclass_content = "both"

_ROOT = Path(__file__).parents[2]
_HELP_COLUMNS = 86


def setup(application: Sphinx) -> None:
    """Register the generators."""
    application.connect("source-read", _extend)
    application.connect("autodoc-process-docstring", _mark_examples, priority=0)
    application.connect("build-finished", _add_index)


def _extend(_: Sphinx, page: str, source: list[str]) -> None:
    def without_directory(link: re.Match[str]) -> str:
        return link[1] if ((_ROOT / page).parent / link[2]).is_dir() else link[0]

    source[0] = re.sub(r"\[([^]]+)\]\((\.\./[\w./-]+)\)", without_directory, source[0])
    if page == root_doc:
        source[0] += "".join(_navigation())
    elif page == "docs/site/commands":
        source[0] += "".join(_help(click.Context(cli, info_name="ottla", **cli.context_settings)))


def _navigation() -> Iterator[str]:
    """Yield a table of contents per section of the manual's index, from its first column."""
    for section in (_ROOT / "docs" / "README.md").read_text().split("\n## ")[1:]:
        first_cells = "".join(re.findall(r"^\|([^|]+)\|", section, re.MULTILINE))
        pages = [f"docs/{page}" for page in re.findall(r"\(([^)#]+)\.md\)", first_cells)]
        yield _contents(section.splitlines()[0], pages)
    yield _contents("Examples", ["examples/README", "examples/*/README"])
    yield _contents("Reference", ["docs/site/*", "docs/README"])


def _contents(caption: str, pages: list[str]) -> str:
    entries = "\n".join(pages)
    return f"\n```{{toctree}}\n:hidden:\n:glob:\n:caption: {caption}\n\n{entries}\n```\n"


def _help(context: click.Context, level: int = 1) -> Iterator[str]:
    """Yield the help of a command, and of its subcommands under headings."""
    context.terminal_width = _HELP_COLUMNS
    yield f"\n```text\n{context.get_help()}\n```\n"
    if isinstance(group := context.command, click.Group):
        for name in group.list_commands(context):
            command = group.get_command(context, name)
            if command is not None and not command.hidden:
                yield f"\n{'#' * (level + 1)} {context.command_path} {name}\n"
                yield from _help(click.Context(command, context, name), level + 1)


def _mark_examples(*arguments: object) -> None:
    """Show an indented paragraph of a docstring as code, which needs ``::`` before it."""
    lines = arguments[-1]
    assert isinstance(lines, list), lines
    example = re.compile(r"^(\S.*(?<!::))\n\n(?=    )", re.MULTILINE)
    lines[:] = example.sub(r"\1\n\n::\n\n", "\n".join(lines)).split("\n")


def _add_index(application: Sphinx, error: Exception | None) -> None:
    if error is None:
        shutil.copy(application.outdir / f"{root_doc}.html", application.outdir / "index.html")
