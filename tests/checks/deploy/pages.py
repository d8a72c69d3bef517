"""Reads the commands of the manual, so that tests run exactly what it says."""

import re

from tests.support.repository import ROOT


def section(page, title):
    _, found, rest = (ROOT / "docs" / page).read_text().partition(f"# {title}\n")
    assert found, f"{page} has no section {title}"
    return re.split(r"\n##+ ", rest)[0]


def blocks(page, title, language="sh"):
    return re.findall(rf"```{language}\n(.*?)```", section(page, title), re.DOTALL)
