"""A queue goes on across erased jobs, and neither delivers nor copies them, or their errors."""

import pytest

from ottla.cluster.coordination.delivery.jobs import list_jobs
from ottla.model import dead_letters
from ottla.model.erasures import ReachKind
from ottla.model.jobs import DeliveryState
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS
from tests.cluster.coordination.delivery.test_dead_letters import ENABLED, SETTINGS, reject, written
from tests.support.batches import TIMESTAMP_MS, batch
from tests.support.erasures import erase, reach_of, request


async def test_jobs_that_were_read_ahead_are_not_delivered_after_their_erasure(sharing):
    for key in (b"bob", b"ada", b"eve", b"ada"):
        await sharing.send(batch(key, key=key))
    member = sharing.member()
    await member.take(1)

    await erase(sharing, reach_of(sharing.partition("jobs")), keys=[b"ada"])

    assert await member.take(10) == [(2, 3, 1)]


async def fail_both(sharing, kind, *, before_failure=None, **details):
    """Have a member fail the jobs of Ada and Bob, with errors that quote them."""
    for key in (b"ada", b"bob"):
        await sharing.send(batch(b'{"to": "%b"}' % key, key=key))
    member = sharing.member()
    await member.take(2)
    if before_failure is not None:
        await before_failure(sharing)
    for offset, name in enumerate(("ada", "bob")):
        await member.acknowledge(offset, offset + 1, kind, reason=f"no {name}", **details)


async def erase_ada(sharing):
    await request(sharing, reach_of(sharing.partition("jobs")), keys=[b"ada"])


def stored_errors(sharing):
    writes = (write for call in sharing.store.writes for write in call if write.erasures_applied)
    return {each.cause for write in writes for each in write.ranges} - {""}


@pytest.mark.parametrize("is_in_flight", [True, False])
async def test_erased_job_is_finished_and_only_the_other_error_is_stored(sharing, is_in_flight):
    before = erase_ada if is_in_flight else None
    await fail_both(sharing, AcknowledgeType.RELEASE, before_failure=before, retry_after_ms=60_000)
    if not is_in_flight:
        await erase_ada(sharing)
        assert await sharing.delivery.holdings(sharing.image.erasures)

    await sharing.described_when(lambda each: each.retrying == 1 and stored_errors(sharing))

    (job,) = await list_jobs(sharing.delivery.load(GROUP, JOBS), DeliveryState.RETRYING, 0, 10)
    assert (job.first_offset, job.last_error, stored_errors(sharing)) == (1, "no bob", {"no bob"})
    assert not await sharing.delivery.holdings(sharing.image.erasures)


async def test_job_that_was_erased_in_flight_gets_no_dead_letter(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.configure(**SETTINGS)

    await fail_both(sharing, AcknowledgeType.REJECT, before_failure=erase_ada)

    (letter,) = await written(sharing)
    assert (letter.key, dict(letter.headers)[dead_letters.MESSAGE]) == (b"bob", b"no bob")


async def test_dead_letter_without_a_copy_is_erased_by_the_key_of_its_job(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.configure(errors__deadletterqueue__topic__name="dlq.jobs")
    await fail_both(sharing, AcknowledgeType.REJECT)
    assert len(await written(sharing)) == 2
    letters = reach_of(sharing.partition("dlq.jobs"), kind=ReachKind.DEAD_LETTERS)

    await erase(sharing, reach_of(sharing.partition("jobs")), letters, keys=[b"ada"])

    (letter,) = sharing.letters()
    assert dict(letter.headers)[dead_letters.MESSAGE] == b"no bob"
    assert (letter.key, letter.value, dead_letters.own_headers(letter.headers)) == (None, None, [])


async def test_dead_letter_has_the_timestamp_and_the_topic_id_of_its_original(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)

    await reject(sharing, batch(b"v"))

    (letter,) = await written(sharing)
    assert dict(letter.headers)[dead_letters.TIMESTAMP] == b"%d" % TIMESTAMP_MS
    assert (
        dict(letter.headers)[dead_letters.TOPIC_ID].decode()
        == sharing.partition("jobs").topic_id.hex
    )
