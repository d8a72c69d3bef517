"""The advice for a missing optional dependency."""


def how_to_install(extra: str) -> str:
    """Return the remedy for an error. It names a path, because Ottla is in no package index."""
    return f"in a clone of Ottla, run: pip install '.[{extra}]'"
