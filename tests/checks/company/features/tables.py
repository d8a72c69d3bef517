"""The tables of customers and orders, in compacted topics.

The warehouse's feature has them captured from PostgreSQL. Without it, the shop writes the same
records itself.
"""

import json

from tests.checks.company.feature import OFFICER, SHOP, Feature, step
from tests.checks.company.model import compare, email_of

PREFIX = "shop.public."
CUSTOMERS, ORDERS = "customers", "orders"


def row_markers(rows):
    return {each["note"] for each in rows}


class Tables(Feature):
    def start(self):
        self.site.allow(OFFICER, f"read,delete topic {PREFIX}*")
        self.rows = {CUSTOMERS: {}, ORDERS: {}}
        self.store = self.company.features.get("warehouse") or _Topics(self.company)

    def welcome(self, customers):
        for each in customers:
            self._put_customer(each)
        self.company.await_none(self.differences)  # A join must find the rows.

    def work(self, customers):
        for each in customers:
            orders = self.rows[ORDERS]
            if self.chance.random() < 0.3:
                self._put_customer(each)
            # An order that exists is moved to this customer.
            order = self.chance.randint(1, 2 * len(orders) + 1)
            self._put(ORDERS, {"id": order, "customer_id": each, "note": self.model.mark(each)})

    @step
    def delete_order(self):
        order = self.chance.choice(sorted(self.rows[ORDERS]))
        self._delete(ORDERS, order)
        return f"deleted order {order}"

    def before_erasure(self, customer):
        """Half of the rows get no tombstone, so that only the erasure removes them."""
        orders = [key for key, row in self.rows[ORDERS].items() if row["customer_id"] == customer]
        for table, key in [(CUSTOMERS, customer), *((ORDERS, each) for each in orders)]:
            if self.chance.random() < 0.5:
                self._delete(table, key)
        self.company.await_none(self.differences)

    def topics_by_key(self):
        return [PREFIX + CUSTOMERS]

    def conditions(self, customer):
        return [f"{PREFIX}{ORDERS}:customer_id={customer}"]

    def expected(self, table):
        return self.model.kept(row_markers(self.rows[table].values()))

    def differences(self):
        for table in self.rows:
            latest = {each.key: each.value for each in self.site.read(PREFIX + table)}
            seen = row_markers(json.loads(each) for each in latest.values() if each is not None)
            yield from compare(PREFIX + table, seen, self.expected(table))

    def contents(self):
        self.company.await_none(self.differences)
        return {PREFIX + table: self.expected(table) for table in self.rows}

    def _put_customer(self, customer):
        row = {"id": customer, "email": email_of(customer), "note": self.model.mark(customer)}
        self._put(CUSTOMERS, row)

    def _put(self, table, row):
        self.rows[table][row["id"]] = row
        self.store.put_row(table, row)

    def _delete(self, table, key):
        del self.rows[table][key]
        self.store.delete_row(table, key)


class _Topics:
    def __init__(self, company):
        self._company = company
        company.site.allow(SHOP, f"write topic {PREFIX}*")
        for each in (CUSTOMERS, ORDERS):
            company.site.create_topic(PREFIX + each, {"cleanup.policy": "compact"})

    def put_row(self, table, row):
        self._send(table, row["id"], row)

    def delete_row(self, table, key):
        self._send(table, key, None)

    def _send(self, table, key, row):
        self._company.producer().send_and_wait(PREFIX + table, row, key=b'{"id":%d}' % key)
