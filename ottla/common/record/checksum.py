"""CRC-32C: the checksum of record batches, and of the files that a broker keeps beside them."""

from typing import Final

from fastcrc import crc32

crc32c: Final = crc32.iscsi
"""Of a buffer, which is not copied; a second argument is the checksum of what came before it."""
