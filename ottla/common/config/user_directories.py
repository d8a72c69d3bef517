"""Ottla's directories in a user's home, by the XDG Base Directory Specification."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final, Literal

_DEFAULTS: Final = {"DATA": "~/.local/share", "CONFIG": "~/.config", "CACHE": "~/.cache"}


def user_directory(
    kind: Literal["DATA", "CONFIG", "CACHE"], environment: Mapping[str, str]
) -> Path:
    """Return ``$XDG_<kind>_HOME/ottla``; the specification ignores a relative path there."""
    home = Path(environment.get(f"XDG_{kind}_HOME") or "")
    return (home if home.is_absolute() else Path(_DEFAULTS[kind]).expanduser()) / "ottla"


def default_data_directory(environment: Mapping[str, str]) -> Path:
    """Return the default directory of the data of brokers and stream applications."""
    return user_directory("DATA", environment)
