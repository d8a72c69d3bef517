"""The tests of this folder type every command of docs/migration.md."""

import re
from pathlib import Path

from tests.checks.migration.terminal import commands, on_page


def test_every_command_of_the_page_is_typed_by_a_test():
    code = "".join(path.read_text() for path in Path(__file__).parent.glob("*.py"))
    typed = {on_page(words) for _, words in re.findall(r"""on_page\((["'])(.+?)\1\)""", code)}

    assert set(commands()) - typed == set()
