"""Reads Parquet files, which needs the extra ``tables``. A row counts as a line."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import BinaryIO

from ottla.cli.failure import CommandError
from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.line_records import (
    BadLineError,
    LineRecords,
    parse_value,
    timestamp_in,
)
from ottla.cli.records.record_json import InputRecord
from ottla.model.wording import counted


class ParquetRecords(LineRecords):
    """Each row becomes a JSON object, as :mod:`ottla.tables.row_records` describes."""

    unit = "row"

    def __init__(
        self,
        times: TimeFormat,
        *,
        key_field: str | None,
        timestamp_field: str | None,
        has_schema: bool,
        deletes: bool,
    ) -> None:
        super().__init__(parse_value)
        self._times = times
        self._key_field = key_field
        self._timestamp_field = timestamp_field
        self._has_schema = has_schema
        self._deletes = deletes
        self._rows: Iterator[tuple[bytes | None, bytes | None, bytes | None]] = iter(())
        """The value, key and time of each row of the latest chunk."""

    @property
    def description(self) -> str:
        """See :class:`LineRecords`."""
        return f"Parquet with {counted(self.lines_read, 'row')}"

    def chunks(self, file: BinaryIO, name: str) -> Iterator[list[bytes]]:
        """Yield the values of some rows at a time; pass each chunk to :meth:`records`."""
        try:
            from ottla.tables import json_rows, row_records  # noqa: PLC0415 -- an extra
        except ModuleNotFoundError as error:
            raise CommandError(str(error)) from None
        import pyarrow as pa  # noqa: PLC0415
        import pyarrow.parquet as pq  # noqa: PLC0415

        key, timestamp = self._key_field, self._timestamp_field
        try:
            # Spark and Hive write instants as INT96, whose nanoseconds would end in 2262.
            parquet = pq.ParquetFile(
                file,
                page_checksum_verification=True,
                coerce_int96_timestamp_unit="us",
                arrow_extensions_enabled=True,
            )
            batches = parquet.iter_batches(row_records.ROWS_AT_ONCE, use_threads=False)
            for rows in row_records.rows_in(
                batches, key=key, timestamp=timestamp, has_schema=self._has_schema
            ):
                values, times = rows.values.to_pylist(), [None] * len(rows.values)
                if timestamp is not None:
                    times = row_records.as_bytes(rows.times, timestamp).to_pylist()
                self._rows = zip(values, rows.keys.to_pylist(), times, strict=True)
                yield [each or b"" for each in values]
        except json_rows.UnwritableValueError as error:
            raise CommandError(f"{name}: {error}") from None
        except (pa.ArrowException, OSError) as error:
            raise CommandError(
                f"{name} cannot be read as Parquet: {error}; check that the file is complete"
            ) from None

    def records(self, lines: Sequence[bytes]) -> list[InputRecord]:
        """See :class:`LineRecords`."""
        records = []
        for number, (value, key, time) in enumerate(self._rows, start=self.lines_read + 1):
            try:
                record = self._record(value, key, time)
            except ValueError as error:
                raise BadLineError(number, str(error)) from None
            records.append(self._finished(record, number))
        self.lines_read += len(lines)
        return records

    def _record(self, value: bytes | None, key: bytes | None, time: bytes | None) -> InputRecord:
        if key is None and (self._key_field or self._deletes):
            raise ValueError("has no key; correct the row, or specify another --key-field")
        timestamp_ms = None
        if self._timestamp_field is not None:
            text = (time or b"").decode(errors="replace")
            timestamp_ms = timestamp_in(self._timestamp_field, text, self._times)
        return InputRecord(None if self._deletes else value, key, (), None, timestamp_ms)
