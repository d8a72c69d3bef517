"""Keep a copy of a table's rows up to date, from the topic that captures its changes.

    python examples/cdc/copy_table.py shop.public.items

Begin with this for a cache, a search index, or a table in another database.
"""

import asyncio
import json
import sys
from collections.abc import AsyncIterator
from typing import Any

from ottla.client import Consumer

Row = dict[str, Any]


async def follow(topic: str, bootstrap: str | None = None) -> AsyncIterator[tuple[str, Row | None]]:
    """Yield the key and the row of each change. The row is ``None`` if it was deleted."""
    async with Consumer(
        topic,
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
    ) as consumer:
        async for record in consumer:
            assert record.key is not None, "Debezium gives each row its primary key"
            yield record.key.decode(), json.loads(record.value) if record.value else None


async def main(topic: str) -> None:
    """Keep a copy, and show how many rows it has."""
    rows: dict[str, Row] = {}
    async for key, row in follow(topic):
        if row is None:
            rows.pop(key, None)
        else:
            rows[key] = row
        print(f"\r{len(rows):,} rows", end="")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
