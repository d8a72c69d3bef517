"""Keeps a connector's masks when its settings are replaced. ``Mask.java`` applies them."""

import re
from collections.abc import Collection, Mapping
from typing import Final

from ottla.model.wording import named
from ottla.tools.connect.errors import ConnectError

_MASKS: Final = ("column.mask.", "column.truncate.", "column.exclude.list")
_INCLUDED: Final = "column.include.list"
_HIDING_TRANSFORM: Final = re.compile(r"\.(Mask|Replace)Field\$")


def with_earlier_masks(
    before: Mapping[str, str], after: Mapping[str, str], unmasked: Collection[str]
) -> tuple[dict[str, str], list[str]]:
    """Return ``after`` with the masks of ``before`` that it does not mention, and their names.

    Only those in ``unmasked`` are removed. Raises :exc:`ConnectError`.
    """
    earlier, transforms = _masks(before), _hiding_transforms(before)
    known = {entry for _, entry in earlier} | transforms | (before.keys() & {_INCLUDED})
    if unknown := sorted({*unmasked} - known):
        has = f"masks for {named(sorted(known))}" if known else "no masks"
        raise ConnectError(f"--unmask {unknown[0]} names no mask; the connector has {has}")
    if lost := sorted(transforms - _hiding_transforms(after) - {*unmasked}):
        raise ConnectError(
            f"nothing was changed: the transform {lost[0]} may hide columns; repeat its settings, "
            f"or remove it with --unmask {lost[0]}"
        )
    config, kept = dict(after), []
    mentioned = {*unmasked, *(entry for _, entry in _masks(after))}
    for key, entry in earlier:
        if entry not in mentioned:
            config[key] = ",".join([*_entries(config.get(key, "")), entry])
            kept.append(entry)
    if before.get(_INCLUDED) and not after.get(_INCLUDED) and _INCLUDED not in unmasked:
        config[_INCLUDED] = before[_INCLUDED]
        kept.append(_INCLUDED)
    return config, kept


def _entries(text: str) -> list[str]:
    return [entry.strip() for entry in re.split(r"(?<!\\),", text) if entry.strip()]


def _masks(config: Mapping[str, str]) -> list[tuple[str, str]]:
    keys = [key for key in config if key.startswith(_MASKS)]
    return [(key, entry) for key in keys for entry in _entries(config[key])]


def _hiding_transforms(config: Mapping[str, str]) -> set[str]:
    return {
        name
        for name in _entries(config.get("transforms", ""))
        if _HIDING_TRANSFORM.search(config.get(f"transforms.{name}.type", ""))
    }
