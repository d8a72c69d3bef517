"""Four processes compete for tickets, while they, a broker and a read model are killed.

    make demo-orders

The checks read the raw log, without the key index or the shop's code. A second sale omits the
conditions, and must fail them.
"""

import json
import multiprocessing
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

# The example's modules import each other by their bare names, as a user's copies would.
sys.path.append(str(Path(__file__).resolve().parents[2] / "orders"))
from buyer import PRODUCTS, buy, read_receipts
from sales import follow, open_sales
from shop import Event, Shop

from ottla.client import Appended, NewTopic
from ottla.client.blocking import Admin, Consumer, Keys
from ottla.testing.cluster_processes import ClusterProcesses

BUYERS, STOCK, KILLS = 4, 15, 10
TICKETS = STOCK * len(PRODUCTS)
TIMEOUT_S, PAUSE_S = 120, 3
NOT_OVERSOLD = "no product is oversold"


class UnconditionalKeys(Keys):
    """Writes like a plain producer."""

    def append(self, key: str, values: list[Event], **_: object) -> Appended:
        return super().append(key, values)


def start(*job: object) -> multiprocessing.Process:
    """Run a function with its arguments in a new process, which leaves Ctrl-C to this one."""
    process = multiprocessing.get_context("spawn").Process(target=job[0], args=job[1:], daemon=True)
    handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
    process.start()
    signal.signal(signal.SIGINT, handler)
    return process


def wait_until(condition: Callable[[], bool], what: str) -> None:
    """Exit with an error if it takes too long."""
    deadline_s = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline_s:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.02)


def kill_leader(cluster: ClusterProcesses, topic: str) -> None:
    """Pause all brokers until the appends in flight have timed out, and kill a leader."""
    with Admin(cluster.bootstrap) as admin:
        leader = admin.describe_topics([topic])[0].partitions[0].leader
    print(f"  pausing all brokers, and killing broker {leader}", flush=True)
    for broker in cluster.running:
        broker.pause()
    time.sleep(PAUSE_S)
    cluster.brokers[leader].kill()
    for broker in cluster.running:
        broker.resume()


def sell(
    cluster: ClusterProcesses, directory: Path, client: type[Keys], kills: int
) -> dict[str, bool]:
    """Sell all tickets in a topic named after the directory; return the result of each check."""
    topic, bootstrap = directory.name, cluster.bootstrap
    with Admin(bootstrap) as admin:
        admin.create_topics([NewTopic(topic, partitions=3, configs={"key.index": "true"})])
    with Keys(topic, bootstrap_servers=bootstrap, value_type=Event) as keys:
        for product in PRODUCTS:
            Shop(keys).record(product, Event("delivery-1", "stocked", STOCK))
    directory.mkdir()
    paths = [directory / f"buyer{number}" for number in range(BUYERS)]
    for path in paths:
        path.touch()
    jobs = [(buy, client, topic, bootstrap, path) for path in paths]
    jobs.append((follow, topic, bootstrap, directory / "sales.db"))
    processes = [start(*job) for job in jobs]
    for number in range(kills):
        due = TICKETS * (number + 1) / (kills + 2)
        wait_until(lambda due=due: len(read_receipts(*paths)) > due, "more tickets are sold")
        if number == kills // 2:
            kill_leader(cluster, topic)
        victim = number % len(jobs)
        processes[victim].kill()
        processes[victim].join()
        processes[victim] = start(*jobs[victim])
    wait_until(lambda: all(each.exitcode == 0 for each in processes[:BUYERS]), "all buyers finish")
    checks = check(topic, bootstrap, read_receipts(*paths), directory / "sales.db")
    processes[-1].kill()
    return checks


def check(topic: str, bootstrap: str, receipts: dict[str, str], sales: Path) -> dict[str, bool]:
    """Compare the log with the stock, the receipts and the read model, and print the results."""
    orders, sold = [], Counter()
    with Consumer(topic, bootstrap_servers=bootstrap, auto_offset_reset="earliest") as consumer:
        count = sum(consumer.end_offsets(consumer.assignment()).values())
        for _ in range(count):
            record = consumer.getone()
            if (event := json.loads(record.value))["kind"] == "ordered":
                orders.append(event["id"])
                sold[record.key.decode()] += event["quantity"]
    with closing(open_sales(sales)) as database:
        progress = "SELECT sum(position) FROM positions"
        wait_until(lambda: database.execute(progress).fetchall() == [(count,)], "sales are counted")
        counted = dict(database.execute("SELECT product, sold FROM sales"))
    accepted = {order for order, response in receipts.items() if response == "accepted"}
    checks = {
        NOT_OVERSOLD: all(sold[product] <= STOCK for product in PRODUCTS),
        "every product is sold out": all(sold[product] >= STOCK for product in PRODUCTS),
        "no order is stored twice": len(orders) == len(set(orders)),
        "exactly the accepted orders are stored": set(orders) == accepted,
        "the read model matches the log": counted == sold,
    }
    print(f"  sold {sold.total():,} of {TICKETS:,} tickets")
    for name, holds in checks.items():
        print(f"  {name:<41}{'yes' if holds else 'NO'}")
    return checks


def main() -> int:
    """Return 0 if the first sale passes all checks, and the second oversells."""
    with (
        tempfile.TemporaryDirectory(prefix="ottla-orders-") as name,
        ClusterProcesses(data_directory=Path(name)) as cluster,
    ):
        print(f"With conditions, and {KILLS} kills of buyers and the read model:", flush=True)
        safe = sell(cluster, Path(name, "orders"), Keys, KILLS)
        print("Without conditions, which must oversell even without kills:", flush=True)
        unsafe = sell(cluster, Path(name, "unsafe-orders"), UnconditionalKeys, 0)
    return 0 if all(safe.values()) and not unsafe[NOT_OVERSOLD] else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("\ninterrupted; the brokers and their data are gone")
