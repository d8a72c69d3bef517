"""Finds the files of a Parquet data set, and the columns that it keeps in its folders' names.

A name such as ``country=DE`` has no type, so a column gets the first type that fits all its values.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import date, datetime
from pathlib import Path, PurePath
from typing import Final
from urllib.parse import unquote

from ottla.cli.failure import CommandError

_NULLS: Final = ("__HIVE_DEFAULT_PARTITION__", "NULL")
_PARSERS: Final[dict[str, Callable[[str], object]]] = {
    r"0|-?[1-9]\d{0,17}": int,
    r"-?(0|[1-9]\d{0,8})(\.\d{1,6})?": float,
    r"true|false": "true".__eq__,
    r"\d{4}-\d\d-\d\d": date.fromisoformat,
    r"\d{4}-\d\d-\d\d[ T][\d:]{8}(\.\d{1,6}0*)?": datetime.fromisoformat,
    r"\d{4}-\d\d-\d\d[ T][\d:]{8}(\.\d{1,6}0*)?(Z|[-+][\d:]+)": datetime.fromisoformat,
}
_TABLE_FORMATS: Final = {
    "_delta_log": "Delta Lake",
    "metadata/*.metadata.json": "Iceberg",
    ".hoodie": "Hudi",
}


def files_in(folder: str) -> list[str]:
    """Return the files at any depth, ``part-2`` before ``part-10``; or :exc:`CommandError`."""
    try:
        files = list(map(str, _walk(Path(folder))))
    except OSError as error:
        raise CommandError(f"cannot read {error.filename}: {error.strerror}") from None
    if not files:
        raise CommandError(f"the folder {folder} has no Parquet files; specify a file")
    return sorted(files, key=lambda name: re.sub(r"\d+", lambda n: n[0].zfill(20), name))


def _walk(folder: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    if folder.resolve() in above:  # a link to a parent
        return
    for pattern, kind in _TABLE_FORMATS.items():
        if any(folder.glob(pattern)):
            raise CommandError(
                f"{folder} is a table of {kind}, whose files can include deleted rows; read it "
                "with that library, and send the result with ottla.tables.write"
            )
    for path in folder.iterdir():
        if path.name[0] == "." or (path.name[0] == "_" and "=" not in path.name):
            continue  # checksums, _SUCCESS and _temporary
        if path.is_dir():
            yield from _walk(path, (*above, folder.resolve()))
        elif path.is_file() and _is_parquet(path):
            yield path
        else:
            raise CommandError(
                f"{path} is not a Parquet file, and a folder is read as Parquet; specify the "
                f"files instead, such as {folder}{os.sep}*.csv or *.parquet"
            )


def _is_parquet(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"PAR1"


def folder_texts(file: str) -> dict[str, str | None]:
    """Return the columns that the folders in a file's path name."""
    pairs = (part.partition("=") for part in PurePath(os.path.normpath(file)).parent.parts)
    return {
        unquote(name): None if text in _NULLS else unquote(text)
        for name, equals, text in pairs
        if name and equals
    }


def folder_columns(files: Iterable[str]) -> dict[str, dict[str, object]]:
    """Return the typed values of those columns, by file."""
    texts = {file: folder_texts(file) for file in files}
    names = {name for each in texts.values() for name in each}
    values = {name: _parsed({each.get(name) for each in texts.values()}) for name in names}
    return {
        file: {name: values[name].get(text, text) for name, text in each.items()}
        for file, each in texts.items()
    }


def _parsed(texts: set[str | None]) -> dict[str | None, object]:
    """Return the value of each text, or nothing if they stay text."""
    present = [each for each in texts if each is not None]
    for pattern, parse in _PARSERS.items():
        if all(re.fullmatch(pattern, each, re.ASCII) for each in present):
            with suppress(ValueError):
                values: dict[str | None, object] = {each: parse(each) for each in present}
                if len(set(values.values())) == len(values):  # unlike versions 1.1 and 1.10
                    return values
    return {}
