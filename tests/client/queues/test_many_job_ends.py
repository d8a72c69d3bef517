"""However many jobs end at once, and however large they are, each gets its final result.

Ends are read and written in pages, which are limited by count, by size and by time.
"""

import pytest

from ottla.celery._internal.ends import watch_for
from ottla.client.admin.job_ends import _BYTES_AT_ONCE, _JOBS_AT_ONCE
from ottla.client.blocking import Admin
from ottla.client.end_watch import _ENDS_AT_ONCE, _LETTER_BYTES_AT_ONCE
from tests.celery.test_ends import Shop
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

LARGE_BYTES = 600_000
LARGE_COUNT = max(_LETTER_BYTES_AT_ONCE, _BYTES_AT_ONCE) // LARGE_BYTES + 3


@pytest.fixture
def shop(ottla_shared_broker, tmp_path):
    address = ottla_shared_broker.grpc
    with Admin(address) as admin, Shop(address, tmp_path, admin) as shop:
        yield shop


def reject(shop, count):
    for _ in range(count):
        shop.take().reject()
    wait_until(lambda: shop.admin.describe_queue(shop.queue).dead == count)


def discard(shop, count):
    reject(shop, count)
    shop.admin.discard_dead_letters(shop.queue)


def purge(shop, count):
    assert shop.admin.purge_queue(shop.queue) == count


@pytest.mark.extended
@pytest.mark.parametrize(
    ("end", "state", "count", "size_bytes"),
    [
        (reject, "FAILURE", _ENDS_AT_ONCE + 2, 0),
        (reject, "FAILURE", LARGE_COUNT, LARGE_BYTES),
        (discard, "FAILURE", _ENDS_AT_ONCE + 2, 0),
        (purge, "REVOKED", _JOBS_AT_ONCE + 2, 0),
        (purge, "REVOKED", LARGE_COUNT, LARGE_BYTES),
    ],
)
def test_every_ended_job_ends_its_chain(shop, end, state, count, size_bytes):
    """The client that ends a job writes its result, but only a worker writes the next step's."""
    last_steps = [(shop.step.s("x" * size_bytes) | shop.step.s())() for _ in range(count)]

    end(shop, count)
    shop.handle_ends()

    steps = [*last_steps, *(each.parent for each in last_steps)]
    assert list(map(shop.state, steps)) == [state] * 2 * count


@pytest.mark.extended
def test_ends_that_a_stopping_worker_leaves_in_its_page_are_handled_once_by_the_next(shop):
    @shop.app.task(name="stop_worker", shared=False)
    def stop_worker(request, *_):
        shop.errors.append(request.id)
        first_watch.stop()

    first_watch = shop.watch
    results = [shop.step.apply_async(link_error=stop_worker.s()) for _ in range(3)]
    reject(shop, len(results))
    first_watch.handle_letters()
    assert len(shop.errors) == 1

    shop.watch = watch_for(shop.app, shop.connection, lambda: [shop.queue])
    shop.handle_ends()

    assert shop.errors == [each.id for each in results]
