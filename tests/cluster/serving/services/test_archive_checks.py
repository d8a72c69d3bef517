"""A long check of the archive reports its progress, and ends when its client is gone."""

import asyncio
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.serving.services.archives import (
    ABANDONED_MS,
    CHECKS_MAX,
    PROGRESS_INTERVAL_MS,
    BrokerArchivesService,
)
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.model.archive_repair import ArchiveCheck, Piece
from ottla.model.errors import (
    InvalidUpdateVersionError,
    StorageError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from simulation.loop import let_pass, now_ms
from tests.support.virtual_time import in_virtual_time

OBJECTS = 30


class SlowRepairer:
    """Checks one object per second."""

    def __init__(self):
        self.checked = 0
        hosted, access = SimpleNamespace(led=str), SimpleNamespace(check=lambda *_: None)
        self._service = BrokerArchivesService(hosted, self, access, None)

    async def check(self, _partition, _check, report):
        for _ in range(OBJECTS):
            report.objects += 1
            self.checked += 1
            await asyncio.sleep(1)
        report.is_done = True
        return report

    def poll(self, check_id=0):
        return self._service.check(TopicPartition("web", 0), b"", check_id, ArchiveCheck())


@in_virtual_time
async def test_requests_with_one_id_continue_one_check():
    repairer = SlowRepairer()

    while not (report := await repairer.poll()).is_done:
        assert report.objects == repairer.checked

    assert repairer.checked == OBJECTS


@in_virtual_time
async def test_check_without_requests_is_cancelled():
    repairer = SlowRepairer()
    await repairer.poll()

    await let_pass(OBJECTS * 1_000)

    assert repairer.checked <= ABANDONED_MS // 1_000 + 1


@in_virtual_time
async def test_concurrent_checks_are_bounded():
    repairer = SlowRepairer()
    await asyncio.gather(*map(repairer.poll, range(CHECKS_MAX)))

    with pytest.raises(ThrottlingQuotaExceededError):
        await repairer.poll(CHECKS_MAX)


@in_virtual_time
async def test_unfinished_check_responds_after_the_progress_interval():
    assert ((await SlowRepairer().poll()).is_done, now_ms()) == (False, PROGRESS_INTERVAL_MS)


class Web:
    """A partition without an archive, and a service that records the permissions it requires."""

    topic_partition, topic_id, log, archive = TopicPartition("web", 0), UUID(int=1), None, None

    def __init__(self, *failures):
        self.required, self._failures = set(), list(failures)
        hosted = SimpleNamespace(led=lambda _: self, hosted=lambda _: self)
        self.service = BrokerArchivesService(hosted, self, SimpleNamespace(check=self._allow), None)

    def _allow(self, operation, resource):
        self.required.add(f"{operation.name} {resource.type.name}".lower())

    async def check(self, partition, _check, report):
        assert partition is self
        if self._failures:
            raise self._failures.pop()
        report.is_done = True
        return report

    def poll(self, **options):
        return self.service.check(
            self.topic_partition, Web.topic_id.bytes, 0, ArchiveCheck(**options)
        )

    def read(self):
        return self.service.read_replica(self.topic_partition, Web.topic_id.bytes, range(1), 1)


@pytest.mark.parametrize(
    ("options", "required"),
    [
        ({}, {"describe cluster"}),
        ({"repairs": True}, {"alter cluster"}),
        ({"supplied": Piece(range(1), b"")}, {"alter cluster", "write topic"}),
        ({"repairs": True, "give_up": range(1)}, {"alter cluster", "delete topic"}),
    ],
)
@in_virtual_time
async def test_check_requires_the_permissions_for_what_it_may_change(options, required):
    await (web := Web()).poll(**options)

    assert web.required == {"describe topic", *required}


@in_virtual_time
async def test_replica_is_read_only_by_an_administrator_who_may_read_the_topic():
    web = Web()

    assert (await web.read(), web.required) == (None, {"alter cluster", "read topic"})


@pytest.mark.parametrize("call", [Web.poll, Web.read])
@in_virtual_time
async def test_request_for_an_earlier_topic_of_the_same_name_is_rejected(call):
    web = Web()
    web.topic_id = UUID(int=2)

    with pytest.raises(UnknownTopicIdError, match="'web' was deleted and created again"):
        await call(web)


@pytest.mark.parametrize("failure", [StoreUnavailableError, InvalidUpdateVersionError])
@in_virtual_time
async def test_retry_after_a_transient_failure_starts_a_new_check(failure):
    web = Web(failure("not now"))
    with pytest.raises(StorageError, match="not now"):
        await web.poll()

    assert (await web.poll()).is_done
