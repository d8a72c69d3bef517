"""Reads the warnings that ``TableWatch.java`` stores about tables that it cannot follow."""

from ottla.tools.connect.postgres import Offsets, stored_state


def warnings_in(offsets: Offsets) -> list[str]:
    """Return the warnings among a connector's offsets. Each has its remedy."""
    state = stored_state(offsets, "tables")
    return [text for key, text in sorted(state.items()) if key.startswith("warning")]
