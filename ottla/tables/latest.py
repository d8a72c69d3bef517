"""Selects the latest record of each key from a partition's raw tables, in bounded memory.

Records that do not fit in memory go to a temporary file, and DuckDB, which also spills, finds the
last row of each key there. Fetching them a second time would race with compaction.
"""

from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Any, Final

import duckdb
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet

from ottla.common.record.tabular import KEY, RAW_VALUE
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.tables.engine import connect
from ottla.tables.errors import TableError

HELD_BYTES_MAX: Final = 32 * MIB
"""Records in memory. If more than half of them are the latest of their keys, all go to a file."""

KEYS_BYTES_MAX: Final = 128 * MIB
"""DuckDB's memory for the keys in that file."""

_LAST_ROWS: Final = """
    select max(file_row_number) from read_parquet(?, file_row_number = true)
    group by octet_length(_key), if(octet_length(_key) > 64, unhex(sha256(_key)), _key)
"""


def has_captured_key(raw: pa.Table) -> pa.ChunkedArray:
    """Return whether each key is a JSON object, as change capture writes a primary key."""
    return pc.starts_with(raw[KEY], '{"').fill_null(fill_value=False)


def has_null_text(raw: pa.Table) -> pa.ChunkedArray:
    """Return whether each value is the four bytes ``null``; null for a tombstone."""
    return pc.equal(raw[RAW_VALUE], pa.scalar(b"null", raw[RAW_VALUE].type))


def is_deletion(raw: pa.Table) -> pa.ChunkedArray:
    """Return which records delete their key. Up to 0.4.0, change capture wrote ``null`` for it."""
    return pc.and_(has_null_text(raw), has_captured_key(raw)).fill_null(fill_value=True)


def latest_of(history: Iterable[pa.Table], held_bytes: int = HELD_BYTES_MAX) -> Iterator[pa.Table]:
    """Read all tables, then yield the records that no later one replaces, in their order."""
    parts: list[pa.Table] = []
    size_bytes, rest = 0, iter(history)
    for table in rest:
        parts.append(table)
        size_bytes += table.nbytes
        if size_bytes > held_bytes:
            parts = _last_of_each_key(parts)
            size_bytes = sum(each.nbytes for each in parts)
            if size_bytes > held_bytes // 2:
                held = (parts.pop(0) for _ in range(len(parts)))
                yield from _through_files(chain(held, rest), table.schema)
                return
    yield from _last_of_each_key(parts) if parts else ()


def _last_of_each_key(parts: list[pa.Table]) -> list[pa.Table]:
    """A null key replaces no record."""
    table = pa.concat_tables(parts)
    keys = table[KEY].combine_chunks().dictionary_encode()
    rows, indices = np.arange(len(table)), keys.indices.fill_null(-1).to_numpy()
    last = np.zeros(len(keys.dictionary) + 1, np.int64)
    np.maximum.at(last, indices, rows)
    kept = table.filter((indices < 0) | (last[indices] == rows))
    return [pa.table(each) for each in kept.to_batches()]


def _through_files(tables: Iterable[pa.Table], schema: pa.Schema) -> Iterator[pa.Table]:
    try:
        with TemporaryDirectory(prefix="ottla-latest-") as directory:
            records, keys = (str(Path(directory, name)) for name in ("records", "keys"))
            options = pa.ipc.IpcWriteOptions(compression="lz4", use_threads=False)
            key_schema, count = pa.schema([schema.field(KEY)]), 0
            with (
                pa.OSFile(records, "w") as file,
                pa.ipc.new_stream(file, schema, options=options) as writer,
                pyarrow.parquet.ParquetWriter(keys, key_schema, use_dictionary=False) as key_writer,
            ):
                for table in tables:
                    writer.write_table(table)
                    key_writer.write_table(table.select([KEY]))
                    count += len(table)
            is_last = _last_rows(keys, count, directory)
            file = pa.OSFile(records)
        with file:  # it has no name any more, so an abandoned read leaves nothing behind
            for batch in pa.ipc.open_stream(file):
                yield pa.table(batch.filter(pc.or_(is_last[: len(batch)], batch[KEY].is_null())))
                is_last = is_last[len(batch) :]
    except (OSError, duckdb.Error) as error:
        if isinstance(error, OttlaError):
            raise
        raise TableError(
            f"cannot keep the latest records of a partition in {gettempdir()}: {error}; set TMPDIR "
            "to a directory with more free space"
        ) from error


def _last_rows(keys: str, count: int, directory: str) -> Any:
    """Return one bit per row of a file of keys: whether it is the last of its key."""
    bits = np.zeros(count // 8 + 1, np.uint8)
    with connect(
        memory_limit=f"{KEYS_BYTES_MAX}B", temp_directory=directory, threads=1
    ) as database:
        for batch in database.sql(_LAST_ROWS, params=[keys]).to_arrow_reader(100_000):
            rows = batch[0].to_numpy()
            np.bitwise_or.at(bits, rows >> 3, (1 << (rows & 7)).astype(np.uint8))
    return pa.Array.from_buffers(pa.bool_(), count, [None, pa.py_buffer(bits)])
