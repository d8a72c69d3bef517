"""Writes the file of ``ottla consume --output``, which equals the console's download."""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from ottla.cli.output import say
from ottla.cli.records.format import Decodings
from ottla.cli.records.output_file import opened
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.schemas.decoder import NOT_DECODED
from ottla.client.schemas.record_files import FILES, JsonLinesFile, cells_of
from ottla.common.record.columns import columns_in
from ottla.model.wording import counted


class OutputTable:
    """The rows so far."""

    def __init__(self, file: JsonLinesFile) -> None:
        self._file = file
        self.rows = 0

    def add(self, records: Sequence[ConsumerRecord], decodings: Decodings) -> int:
        """Append records, and return the bytes that they take."""
        file, before_bytes = self._file, self._file.size_bytes
        for each in records:
            decoded = decodings.get(each.offset, NOT_DECODED)
            file.add(cells_of((each.partition, each.offset), each, decoded, file.chosen))
        self.rows += len(records)
        return file.size_bytes - before_bytes


@contextmanager
def output_table(path: Path, columns: str) -> Iterator[OutputTable]:
    """Yield a table, and write it to ``path`` unless the block raises."""
    chosen = columns_in(columns)
    # The rows wait beside the file, because the usual temporary directory may be in memory.
    with opened(path) as output, tempfile.TemporaryFile(dir=path.parent) as spool:
        file = FILES[path.suffix.lower().removeprefix(".")](spool, chosen)
        yield (table := OutputTable(file))
        output.writelines(file.lines())
    say(f"wrote {counted(table.rows, 'row')} to {path}")
