"""Orders each product until it is sold out, and writes every response to a file of receipts.

When it is restarted, it repeats the order for which it has no receipt.
"""

from pathlib import Path

from shop import Event, Shop, SoldOutError

from ottla.client.blocking import Keys

PRODUCTS = [f"ticket-{number}" for number in range(20)]


def read_receipts(*paths: Path) -> dict[str, str]:
    """Return "accepted" or "rejected" for each order."""
    return dict(line.split() for path in paths for line in path.read_text().splitlines())


def buy(client: type[Keys], topic: str, bootstrap: str, path: Path) -> None:
    """Run until the last product is sold out. The short timeout provokes unknown outcomes."""
    responses = list(read_receipts(path).values())
    keys = client(topic, bootstrap_servers=bootstrap, value_type=Event, request_timeout_ms=1000)
    with keys, path.open("a") as receipts:
        shop = Shop(keys)
        while (sold_out := responses.count("rejected")) < len(PRODUCTS):
            order = Event(f"{path.name}-{len(responses)}", "ordered", 1)
            try:
                shop.record(PRODUCTS[sold_out], order)
                responses.append("accepted")
            except SoldOutError:
                responses.append("rejected")
            receipts.write(f"{order.id} {responses[-1]}\n")
            receipts.flush()
