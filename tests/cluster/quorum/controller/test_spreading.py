"""A change of rights is reported as done only when no serving broker can still lack it."""

import asyncio
from types import SimpleNamespace

from ottla.cluster.quorum.controller.spreading import ASKING_MAX_MS, FENCING_MS, Spreading
from ottla.controller.staleness import NoResponse, Standing
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from simulation.loop import now_ms, run_in_virtual_time
from tests.cluster.world import ME, OTHER, broker

SESSION_MS = 3_000


def waited_ms(standing_at, *, fenced_ms=None):
    """Return how long the wait for offset 7 takes; ``standing_at`` gets the elapsed time."""

    async def scenario():
        brokers = {ME: broker(ME), OTHER: broker(OTHER)}
        metadata = SimpleNamespace(
            image=ClusterImage(cluster_id="c", metadata_offset=7, brokers=brokers)
        )
        began_ms = now_ms()

        def fence():
            fenced = {**brokers, OTHER: replace(brokers[OTHER], fenced=True)}
            metadata.image = replace(metadata.image, metadata_offset=8, brokers=fenced)

        async def ask(peer):
            assert peer.broker_id == OTHER
            return standing_at(now_ms() - began_ms)

        if fenced_ms is not None:
            asyncio.get_running_loop().call_later(fenced_ms / 1000, fence)
        await Spreading(ME, metadata, ask, session_timeout_ms=SESSION_MS).wait()
        return now_ms() - began_ms

    return run_in_virtual_time(scenario())


def test_brokers_that_have_the_change_cost_no_time():
    assert waited_ms(lambda _: Standing(7)) == 0


def test_lagging_broker_is_awaited():
    assert 900 <= waited_ms(lambda ms: Standing(6 if ms < 900 else 7)) <= 900 + ASKING_MAX_MS


def test_broker_that_is_cut_off_is_awaited_until_it_is_fenced(caplog):
    waited = waited_ms(lambda _: NoResponse.SILENT, fenced_ms=SESSION_MS)

    assert SESSION_MS <= waited <= SESSION_MS + ASKING_MAX_MS
    assert caplog.messages == []


def test_broker_that_never_confirms_is_logged_after_a_bounded_wait(caplog):
    assert waited_ms(lambda _: Standing(6)) <= SESSION_MS + FENCING_MS + 1
    assert caplog.messages == ["access.change_unconfirmed"]
