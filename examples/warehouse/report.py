"""Add to a report in DuckDB what is new in the Iceberg table: views per hour and page.

    python examples/warehouse/report.py views report.duckdb

Run it every hour, after to_iceberg.py. The report and how far it has read change in one transaction
of DuckDB, so it counts each record once, even if it is killed.
"""

import sys

import duckdb
from to_iceberg import open_table

TABLES = """
create table if not exists views (
  hour timestamptz, url text, views bigint, primary key (hour, url));
create table if not exists read_up_to (snapshot bigint);
"""
COUNT = """
insert into views select date_trunc('hour', time), value->>'url', count(*) from rows group by all
  on conflict do update set views = views + excluded.views
"""


def update(topic: str, report: str) -> None:
    """Count the rows of all commits since the last time."""
    table = open_table(topic)
    newest = table.current_snapshot()
    with duckdb.connect(report) as database:
        database.execute(TABLES)
        ((snapshot,),) = database.execute("select max(snapshot) from read_up_to").fetchall()
        if newest is None or newest.snapshot_id == snapshot:
            return
        added = table.incremental_append_scan(from_snapshot_id_exclusive=snapshot)
        database.register("rows", added.to_arrow())
        database.begin()
        database.execute(COUNT)
        database.execute("delete from read_up_to")
        database.execute("insert into read_up_to values (?)", [newest.snapshot_id])
        database.commit()


if __name__ == "__main__":
    update(*sys.argv[1:])
