"""Plays one history, and raises :exc:`FaultError` at the first thing that is wrong."""

import random
import time
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count

from ottla.client.blocking import Producer
from tests.checks.company.feature import OFFICER, SHOP, feature_classes
from tests.checks.company.model import FaultError, Model
from tests.checks.company.site import PATIENCE_S, Site

FIRST_CUSTOMERS = 5
ERASURES = 2
"""Per round. Each holder is absent during one of them."""
LEFT_OUT = 0.3
"""The share of the seeds that save time by leaving out a given heavy feature."""
POLL_S = 0.5


class Company:
    def __init__(self, site, seed, kinds):
        self.site, self.model, self.chance = site, Model(), random.Random(seed)
        self.features = {name: kind(self) for name, kind in kinds.items()}
        self.unproven = {}
        """The markers of the erasures that nobody waits for, by ticket."""
        self._has_settled = False
        self._began_s, self._tickets, self._producers = time.monotonic(), count(1), {}

    def open(self):
        self.site.start()
        self._each("start")
        self._each("welcome", [self.model.add_customer() for _ in range(FIRST_CUSTOMERS)])
        self._each("work", self.model.customers)
        self.say(f"opened with {', '.join(self.features)}")

    def play_round(self):
        """Take each step once, in any order."""
        erasures = [[] for _ in range(ERASURES)]
        for each in self.methods("absence").values():
            self.chance.choice(erasures).append(each)
        steps = [*self.methods("step").values()]
        steps += [partial(self.erase_customer, absent) for absent in erasures]
        self.take(self.chance.sample(steps, len(steps)))

    def take(self, steps):
        for each in steps:
            self.say(each())
            self.work()
            for ticket in [*self.unproven]:
                if not self._status(ticket)[0]:
                    self.prove(ticket)

    def close(self):
        self.settle()
        self.search()
        self._each("finish")
        self.say("closed")

    def say(self, text):
        print(f"{time.monotonic() - self._began_s:5.1f} s  {text}", flush=True)

    def work(self):
        self.site.supervise()
        self._each("work", self.chance.sample(self.model.customers, 2))

    def producer(self, compression="none"):
        """Return a producer of the shop."""
        if compression not in self._producers:
            producer = Producer(profile=self.site.profile(SHOP), compression_type=compression)
            self._producers[compression] = self.site.enter_context(producer)
        return self._producers[compression]

    def await_none(self, find_faults):
        """Wait until a function yields nothing, for as long as what it yields keeps changing."""
        before, began_s = None, time.monotonic()
        while found := list(find_faults()):
            now_s = time.monotonic()
            if found != before:
                before, changed_s = found, now_s
            if now_s - changed_s > PATIENCE_S or now_s - began_s > 3 * PATIENCE_S:
                raise FaultError("\n".join(found))
            self.site.supervise()
            time.sleep(POLL_S)

    def settle(self):
        for each in self.features.values():
            self.await_none(each.differences)
        self._has_settled = True

    def search(self):
        for each in self.features.values():
            self.check_erased(each.places())

    def check_erased(self, places):
        leaks = {place: found & self.model.erased for place, found in places}
        if lines := [
            f"{place} still has {sorted(found)}" for place, found in leaks.items() if found
        ]:
            raise FaultError("\n".join(lines))

    def new_ticket(self):
        return f"ticket-{next(self._tickets)}"

    def prove(self, ticket):
        """Wait until the status is done; from that moment on, no place may have a marker."""

        def holders():
            status, printed = self._status(ticket, "--wait", "2s")
            return [printed] if status else []

        self.await_none(holders)
        self.model.erased |= self.unproven.pop(ticket, set())
        self.search()

    def erase_customer(self, absences):
        if not self._has_settled:
            self.settle()  # The cluster knows only those holders that have started.
        self._each("welcome", [self.model.add_customer()])
        customer = self.chance.choice(self.model.customers[:-1])
        self._each("work", [customer])
        self.chance.shuffle(absences)
        with ExitStack() as stack:
            absent = [stack.enter_context(_ending_early(each)) for each in absences]
            self._each("work", [customer, self.model.customers[-1]])
            self._each("before_erasure", customer)
            ticket = self.new_ticket()
            self.site.ottla(OFFICER, "erase", *self._selection(customer), "--id", ticket, "--yes")
            self.model.erase(customer)
            self.say(f"{ticket} erases customer {customer}; absent: {[x for x, _ in absent]}")
            for name, bring_back in absent:
                status, printed = self._status(ticket)
                if not status or name not in printed.partition("still held by")[2].split("\n")[0]:
                    raise FaultError(f"{name} is absent, but not named as a holder:\n{printed}")
                bring_back()
        self.prove(ticket)
        self._each("after_erasure", customer)
        self.settle()
        return f"{ticket} is done, and true"

    def _selection(self, customer):
        features = self.features.values()
        topics = [topic for each in features for topic in each.topics_by_key()]
        conditions = [text for each in features for text in each.conditions(customer)]
        keys = [*topics, "--key", customer] if topics else []
        return [*keys, *(f"--where={each}" for each in conditions)]

    def _status(self, ticket, *options):
        return self.site.ottla(OFFICER, "erase", "status", ticket, *options, status=None)

    def _each(self, method, *arguments):
        for each in self.features.values():
            getattr(each, method)(*arguments)

    def methods(self, role):
        return {x.__name__: x for each in self.features.values() for x in each.methods(role)}


@contextmanager
def _ending_early(absence):
    with ExitStack() as stack:
        yield stack.enter_context(absence()), stack.close


def _heavy_features():
    return [name for name, kind in feature_classes().items() if kind.IS_HEAVY]


def play(folder, seed, *, rounds=1, without=()):
    chance = random.Random(f"features of {seed}")
    without = [*without, *(each for each in _heavy_features() if chance.random() < LEFT_OUT)]
    with Site(folder) as site:
        company = Company(site, seed, feature_classes(without))
        company.open()
        for _ in range(rounds):
            company.play_round()
        for ticket in [*company.unproven]:
            company.prove(ticket)
        company.close()


def play_short(folder, seed):
    """The steps of the gate. The erasure by offsets is last, because its proof takes 20 seconds."""
    with Site(folder) as site:
        company = Company(site, seed, feature_classes(_heavy_features()))
        company.open()
        steps, absences = company.methods("step"), company.methods("absence")
        erase = partial(company.erase_customer, [absences["location_is_unreachable"]])
        company.take([steps["back_up"], steps["kill_broker"], erase])
        company.take([steps["erase_offsets_of_restored_topic"]])
        company.close()
