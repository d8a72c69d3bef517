"""Reads the warnings that ``TableWatch.java`` stores, and adds their remedy."""

from __future__ import annotations

import re
import shlex
from collections import defaultdict
from typing import Final

from ottla.connect.postgres import Offsets, stored_state
from ottla.model.wording import named

_CURED_BY_SNAPSHOT: Final = re.compile(r"warning (?:lasting \w+|current new) (.+)", re.DOTALL)
_DROPPED: Final = "warning lasting gone "
_OF_MANY_TABLES: Final = ("warning lasting null ", "warning lasting older ")
"""These usually apply to all tables at once, which then share one sentence."""


def warnings_in(name: str, offsets: Offsets) -> list[str]:
    """Return the warnings of the connector ``name``."""
    state = stored_state(offsets, "tables")
    copied = [key.removeprefix("shape ") for key in sorted(state) if key.startswith("shape ")]
    warnings: list[str] = []
    tables_by_text: defaultdict[str, list[str]] = defaultdict(list)
    for key, text in sorted(state.items()):
        if not (found := _CURED_BY_SNAPSHOT.fullmatch(key)):
            warnings += [text] if key.startswith("warning") else []
        elif key.startswith(_OF_MANY_TABLES):
            tables_by_text[text.removeprefix(f"table {found[1]} ")].append(found[1])
        else:
            purpose = " to empty the topic if the table is gone" if key.startswith(_DROPPED) else ""
            warnings.append(f"{text}; {_remedy(name, [found[1]])}{purpose}")
    for text, tables in tables_by_text.items():
        subject = "table" if len(tables) == 1 else "each of the tables"
        remedy = _remedy(name, [] if tables == copied else tables)
        warnings.append(f"{subject} {named(tables)} {text}; {remedy}")
    return warnings


def _remedy(name: str, tables: list[str]) -> str:
    arguments = shlex.join([name, *(f"--table={each}".replace(",", "\\,") for each in tables)])
    return f"run `ottla connect snapshot {arguments}`"


def dropped_tables(offsets: Offsets) -> set[str]:
    """Return the tables that were copied until they were dropped or renamed, or lost their key."""
    state = stored_state(offsets, "tables")
    return {key.removeprefix(_DROPPED) for key in state if key.startswith(_DROPPED)}
