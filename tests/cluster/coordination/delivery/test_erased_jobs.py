"""A queue goes on across erased jobs, and neither delivers nor copies them."""

from ottla.model import dead_letters
from ottla.model.share_delivery import AcknowledgeType
from tests.batches import TIMESTAMP_MS, batch
from tests.cluster.coordination.delivery.test_dead_letters import ENABLED, SETTINGS, reject, written
from tests.erasures import erase, reach_of, request


async def test_jobs_that_were_read_ahead_are_not_delivered_after_their_erasure(sharing):
    for key in (b"bob", b"ada", b"eve", b"ada"):
        await sharing.send(batch(key, key=key))
    member = sharing.member()
    await member.take(1)

    await erase(sharing, reach_of(sharing.partition("jobs")), keys=[b"ada"])

    assert await member.take(10) == [(2, 3, 1)]


async def test_dead_letter_of_a_job_that_was_erased_in_flight_has_no_copy(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.configure(**SETTINGS)
    await sharing.send(batch(b"secret", key=b"ada"))
    member = sharing.member()
    await member.take(1)

    await request(sharing, reach_of(sharing.partition("jobs")), keys=[b"ada"])
    await member.acknowledge(0, 1, AcknowledgeType.REJECT)

    (letter,) = await written(sharing)
    assert (letter.key, letter.value) == (None, None)


async def test_dead_letter_has_the_timestamp_of_its_original(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)

    await reject(sharing, batch(b"v"))

    (letter,) = await written(sharing)
    assert dict(letter.headers)[dead_letters.TIMESTAMP] == b"%d" % TIMESTAMP_MS
