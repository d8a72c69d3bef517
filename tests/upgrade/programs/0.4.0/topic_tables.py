"""Write a table to a topic, then read, scan and query it."""

import pyarrow as pa
from harness import broker

from ottla import tables

ROWS = [{"name": "Ada", "cents": 250}, {"name": "Zoë", "cents": 50}]

if __name__ == "__main__":
    with broker() as ready:
        at = {"bootstrap_servers": ready["grpc"]}
        assert tables.write("orders", pa.Table.from_pylist(ROWS), key="name", **at) == 2
        for found in (tables.read("orders", **at), tables.scan("orders", **at)):
            assert pa.table(found).select(["name", "cents"]).sort_by("name").to_pylist() == ROWS
        assert pa.table(tables.sql("select max(cents) as most from orders", **at)).to_pylist() == [{"most": 250}]
    print("done")
