"""Reads Parquet files, which needs the extra ``tables``. A row counts as a line."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, BinaryIO

from ottla.cli.failure import CommandError
from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.column_types import ColumnTypes
from ottla.cli.records.exports import left_out_of_parquet
from ottla.cli.records.input_record import InputRecord
from ottla.cli.records.line_records import (
    BadLineError,
    LineRecords,
    parse_value,
    timestamp_in,
)
from ottla.cli.records.parquet_folders import folder_texts
from ottla.common.record import tabular
from ottla.common.record.builder import Headers
from ottla.model.wording import counted, named


class ParquetRecords(LineRecords):
    """Each row becomes a JSON object, as :mod:`ottla.tables.row_records` describes."""

    unit = "row"

    def __init__(
        self,
        times: TimeFormat,
        types: ColumnTypes,
        folder_columns: Mapping[str, object],
        *,
        skipped_columns: Sequence[str],
        nan_as_null: bool,
        declares_types: bool,
        key_field: str | None,
        timestamp_field: str | None,
        has_schema: bool,
        deletes: bool,
    ) -> None:
        super().__init__(parse_value)
        self._times = times
        self._types = types
        self._folder_columns = folder_columns
        self._skipped_columns = skipped_columns
        self._nan_as_null = nan_as_null
        self._declares_types = declares_types and not deletes
        self._headers: Headers = ()
        self._added: dict[str, object] = {}
        """The columns from folders' names that the file lacks."""
        self._left_out: str | None = None
        self._key_field = key_field
        self._timestamp_field = timestamp_field
        self._has_schema = has_schema
        self._deletes = deletes
        self._rows: Iterator[tuple[bytes | None, bytes | None, bytes | None]] = iter(())
        """The value, key and time of each row of the latest chunk."""

    @property
    def description(self) -> str:
        """See :class:`LineRecords`."""
        return self.describe(self.lines_read)

    def describe(self, rows: int) -> str:
        """Return the description of files like this one that have so many rows in all."""
        text = f"Parquet with {counted(rows, 'row')}"
        if added := [name for name in self._added if name not in self._skipped_columns]:
            text += f". Columns from the folders' names: {named(added)}"
        return f"{text}. {self._left_out}" if self._left_out else text

    def _choose_columns(self, schema: Any, file: str) -> None:  # noqa: ANN401 -- Arrow has no types
        """Take the folders' columns, as text where pandas or the topic's schema says so."""
        of_pandas = (schema.pandas_metadata or {}).get("columns", ())
        texts = {
            each["name"]
            for each in of_pandas
            if each.get("pandas_type") == "unicode" or each.get("numpy_type") == "str"
        }
        texts |= {name for name, each in self._types.items() if "text" in each.kinds}
        self._added = {
            name: folder_texts(file)[name] if name in texts else value
            for name, value in self._folder_columns.items()
            if name not in schema.names
        }
        names = [*schema.names, *self._added]
        if unknown := [each for each in self._skipped_columns if each not in names]:
            raise CommandError(
                f"{file} has no column {unknown[0]!r} to skip; its columns are {named(names)}"
            )
        sent = (name for name in self._added if name not in self._skipped_columns)
        if unknown := [name for name in sent if self._types and name not in self._types]:
            raise CommandError(
                f"the folders of {file} give the column {unknown[0]!r}, which the schema lacks; "
                "add it to the schema, or leave it out with --skip-column"
            )
        used = (self._key_field or tabular.KEY, self._timestamp_field, *self._skipped_columns)
        self._left_out = left_out_of_parquet(names, used)

    def chunks(self, file: BinaryIO, name: str) -> Iterator[list[bytes]]:
        """Yield the values of some rows at a time; pass each chunk to :meth:`records`."""
        try:
            from ottla.tables import json_rows, row_records  # noqa: PLC0415 -- an extra
        except ModuleNotFoundError as error:
            raise CommandError(str(error)) from None
        import pyarrow as pa  # noqa: PLC0415
        import pyarrow.parquet as pq  # noqa: PLC0415

        def completed(batch: pa.RecordBatch) -> pa.RecordBatch:
            for column, value in self._added.items():
                batch = batch.append_column(column, pa.repeat(value, len(batch)))
            return batch

        key, timestamp = self._key_field, self._timestamp_field
        try:
            # Spark and Hive write instants as INT96, whose nanoseconds would end in 2262.
            parquet = pq.ParquetFile(
                file,
                page_checksum_verification=True,
                coerce_int96_timestamp_unit="us",
                arrow_extensions_enabled=True,
            )
            self._choose_columns(parquet.schema_arrow, name)
            batches = parquet.iter_batches(row_records.ROWS_AT_ONCE, use_threads=False)
            for rows in row_records.rows_in(
                map(completed, batches),
                key=key,
                timestamp=timestamp,
                has_schema=self._has_schema,
                skipped=self._skipped_columns,
                nan_as_null=self._nan_as_null,
            ):
                self._headers = row_records.headers_of(rows.types) if self._declares_types else ()
                values, times = rows.values.to_pylist(), [None] * len(rows.values)
                if timestamp is not None:
                    times = row_records.as_bytes(rows.times, timestamp).to_pylist()
                self._rows = zip(values, rows.keys.to_pylist(), times, strict=True)
                yield [each or b"" for each in values]
        except json_rows.UnwritableValueError as error:
            text = str(error).replace("nan_as_null=True", "--nan-as-null")
            text = text.replace("leave it out", "leave it out with --skip-column")
            raise CommandError(f"{name}: {text}") from None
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
        headers = () if value is None else self._headers
        return InputRecord(None if self._deletes else value, key, headers, None, timestamp_ms)
