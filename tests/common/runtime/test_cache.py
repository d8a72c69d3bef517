"""A cache stays within its weight, and an expiring one does not fill up with obsolete entries."""

from msgspec import Struct

from ottla.common.runtime.cache import (
    EXPIRED_PER_PUT_MAX,
    IDLE_MS,
    Cache,
    ExpiringCache,
    Memo,
    entry_bytes,
    remembered,
)
from tests.cluster.world import ManualClock


def test_cache_evicts_the_least_recently_used_entries_by_weight():
    cache = Cache(10)
    for key in "abc":
        cache.put(key, key, 3)
    cache.get("a")

    cache.put("d", "d", 5)

    assert [cache.get(key) for key in "abcd"] == ["a", None, None, "d"]


def test_discarded_entry_frees_its_weight():
    cache = Cache(10)
    for key in "ab":
        cache.put(key, key, 5)

    cache.discard("b")
    cache.put("c", "c", 5)

    assert [cache.get(key) for key in "abc"] == ["a", None, "c"]


def test_new_entry_displaces_only_those_that_were_idle_long_enough():
    cache = ExpiringCache(10, clock := ManualClock())
    for key in ("used", "idle"):
        cache.put(key, key)
    clock.passed_ms += 1
    cache.get("used")
    clock.passed_ms += IDLE_MS - 1

    cache.put("new", "new")

    assert [cache.get(key) for key in ("used", "idle", "new")] == ["used", None, "new"]


def test_new_entry_displaces_only_a_few_idle_ones():
    cache, keys = ExpiringCache(100, clock := ManualClock()), range(EXPIRED_PER_PUT_MAX + 1)
    for key in keys:
        cache.put(key, key)
    clock.passed_ms += IDLE_MS

    cache.put("new", "new")

    assert [key for key in keys if cache.get(key) is not None] == [EXPIRED_PER_PUT_MAX]


def test_expired_entry_frees_its_weight():
    cache = ExpiringCache(10, clock := ManualClock())
    cache.put("idle", "idle", 10)
    clock.passed_ms += IDLE_MS

    for key in "ab":
        cache.put(key, key, 5)

    assert [cache.get(key) for key in "ab"] == ["a", "b"]


def test_memo_holds_no_more_than_its_size_and_the_results_of_one_period():
    clock = ManualClock()
    memo, sizes = Memo(5 * entry_bytes(1, 1), lambda: clock.passed_ms / 1000), []
    for number in range(12):
        clock.passed_ms += IDLE_MS // 2 * (number >= 7)
        memo.put(number, number)
        sizes.append(len(memo))

    assert sizes == [1, 2, 3, 4, 5, 1, 2, 3, 1, 2, 1, 2]
    assert memo == {10: 10, 11: 11}


class Named(Struct):
    names: list[tuple[str]]


def test_entry_bytes_include_nested_text_at_its_width():
    assert 4_000 < entry_bytes("key", Named([("\N{SNOWMAN}" * 2_000,)])) < 5_000


def test_long_keys_displace_entries_of_caches_that_weigh_them():
    clock, keys = ManualClock(), [letter * 1_000 for letter in "abc"]
    for cache in Cache(3_000, weigh=entry_bytes), ExpiringCache(3_000, clock, weigh=entry_bytes):
        for key in keys:
            cache.put(key, 1)

        assert [cache.get(key) for key in keys] == [None, 1, 1]


def test_peeking_does_not_protect_an_entry():
    cache = Cache(2)
    for key in "ab":
        cache.put(key, key)
    assert cache.peek("a") == "a"

    cache.put("c", "c")

    assert cache.values() == ["b", "c"]


def test_memo_ignores_an_unusually_large_result():
    memo = Memo(100_000)
    memo.put("short", 1)

    memo.put("x" * 10_000, 2)

    assert memo == {"short": 1}


def test_remembered_function_computes_again_only_what_was_displaced():
    computed, first, second = [], "a" * 1_000, "b" * 1_000
    compute = remembered(2_000)(computed.append)

    for key in first, first, second, first:
        compute(key)

    assert computed == [first, second, first]
