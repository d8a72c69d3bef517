"""Histories of a correct store with overlapping calls, and small changes that may spoil them."""

from random import Random

from simulation.checks.key_history import (
    NEVER,
    NO_OFFSET,
    Change,
    Conflict,
    Entry,
    Get,
    Outcome,
    Page,
    PartitionHistory,
    Wait,
    Write,
)

KEYS = "abc"


class _Store:
    """Performs one operation at a time."""

    def __init__(self, random):
        self.random = random
        self.log = []
        self.start_offset = self.end_offset = 0

    def entries(self, key):
        return [e for e in self.log if e.change.key == key and e.offset >= self.start_offset]

    def last(self, key):
        return next((each for each in self.entries(key)[-1:] if not each.change.deletes), None)

    def offset(self, key):
        return last.offset if (last := self.last(key)) else NO_OFFSET

    def guess(self, key):
        return self.random.choice([self.offset(key)] * 3 + [NO_OFFSET, self.end_offset - 1])

    def write(self, _, times):
        random = self.random
        changes = [
            Change(random.choice(KEYS), f"{random.getrandbits(48):x}", random.random() < 1 / 4)
            for _ in range(random.randint(1, 3))
        ]
        conditions = {key: self.guess(key) for key in random.sample(KEYS, random.randint(0, 2))}
        write = Write(changes=changes, conditions=conditions, **times)
        yield write
        for key, expected in conditions.items():
            if expected != self.offset(key):
                write.outcome = Outcome.REJECTED
                yield Conflict(key=key, expected=expected, offset=self.offset(key), **times)
                return
        if random.random() < 3 / 4:
            write.outcome, write.offset = Outcome.WRITTEN, self.end_offset
        else:
            write.returned = NEVER
            if random.random() < 1 / 2:
                return
        self.log += [Entry(*each) for each in enumerate(changes, self.end_offset)]
        self.end_offset += len(changes) + random.randint(0, 1)  # as if a marker followed

    def get(self, key, times):
        yield Get(key=key, found=self.last(key), **times)

    def wait(self, key, times):
        after = self.guess(key)
        has_changed = self.offset(key) != after and not any(
            each.offset <= after for each in self.entries(key)[-1:]
        )
        found = self.last(key) if has_changed else None
        yield Wait(key=key, after=after, has_changed=has_changed, found=found, **times)

    def page(self, key, times):
        after, step = self.random.randint(-1, self.end_offset), self.random.choice((1, -1))
        before = self.random.choice((NEVER, after + 9))
        entries = [each for each in self.entries(key) if after < each.offset < before][::step]
        bounds = {"after": after, "before": before, "newest_first": step < 0}
        yield Page(key=key, entries=entries[:2], has_more=len(entries) > 2, **bounds, **times)


def correct_history(seed, *, expires=False):
    random = Random(seed)
    store, operations = _Store(random), []
    for now in range(30):
        if expires and random.random() < 1 / 5:
            store.start_offset = random.randint(store.start_offset, store.end_offset)
        times = {
            "called": now - random.choice((0, 0, 1, 5)),
            "returned": now + random.choice((0, 0, 1, 5)),
            "start_min": random.randint(0, store.start_offset),
            "start_max": store.start_offset + random.randint(0, 5) * expires,
        }
        perform = random.choice((store.write, store.write, store.get, store.wait, store.page))
        operations += perform(random.choice(KEYS), times)
    random.shuffle(operations)
    return PartitionHistory(operations, store.log)


def altered_history(seed):
    """Return a correct history with one change, after which it is often wrong."""
    history, random = correct_history(seed), Random(f"altered {seed}")
    operation, log = random.choice(history.operations), history.log
    entry = random.choice(log or [Entry(0, Change("a", "invented"))])
    match random.randrange(8), operation:
        case 0, _ if log:
            log.remove(entry)
        case 1, _:
            log.append(Entry(1_000, entry.change))
        case 2, Write():
            operation.outcome = random.choice(list(Outcome))
        case 3, Write():
            operation.conditions[entry.change.key] = random.choice((entry.offset, NO_OFFSET))
        case 2 | 3 | 4, Write() | Conflict():
            operation.offset = entry.offset
        case 2, Wait():
            operation.has_changed ^= True
        case 2 | 3 | 4, Get() | Wait():
            operation.found = random.choice((entry, None))
        case 2, Page():
            operation.has_more ^= True
        case 3 | 4, Page():
            del operation.entries[:1]
        case _:
            operation.called = operation.returned = operation.called + random.randint(-9, 9)
    return history
