"""Puts names that users chose into the commands of findings, which are copied to a shell."""

import shlex


def about(name: str, command: str) -> str:
    """Return ``command`` with ``name`` in place of the word ``NAME``.

    A name that looks like an option goes last, after ``--``.
    """
    before, _, options = command.partition(" NAME")
    if name.startswith("-"):
        return f"{before}{options} -- {shlex.quote(name)}"
    return f"{before} {shlex.quote(name)}{options}"
