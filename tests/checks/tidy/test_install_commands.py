"""Ottla is in no package index, so a command with its bare name could install another package."""

import re

from tests.support.repository import ROOT

BY_NAME = re.compile(r"\b(pip[3x]? install|uv add|uv tool install|uvx) (-\S+ )*\W?ottla\b(?!\S* @)")
TEXTS = ("*.md", "docs/**/*.md", "examples/**/*.md", "examples/**/*.py", "ottla/**/*.py")


def test_install_commands_name_a_path_or_a_url():
    files = [path for pattern in TEXTS for path in ROOT.glob(pattern)]

    assert [path for path in files if BY_NAME.search(" ".join(path.read_text().split()))] == []
