"""An erasure waits for the copies outside the brokers, and each learns only what it may."""

import pytest

from ottla.client.admin.external_copies import new_copy_id, repeat_erasure, report_copy
from ottla.common.erasing.selectors import Selector
from ottla.model.erasure_requests import HolderKind, TopicSelection
from ottla.model.errors import (
    ClusterAuthorizationError,
    InvalidRequestError,
    ResourceNotFoundError,
    TopicAuthorizationError,
)
from ottla.model.external_copies import CopyKind, ExternalCopy
from ottla.model.replacing import replace
from tests.integration.access.secured_broker import TOPIC, rule
from tests.integration.access.test_erasures import KEY, as_user, broker  # noqa: F401

# ruff: noqa: F811

LOADER = ExternalCopy(copy_id=new_copy_id(), kind=CopyKind.LOADER, name="load", topics=(TOPIC,))
LOCATION = ExternalCopy(copy_id=new_copy_id(), kind=CopyKind.BACKUPS, name="/backups")


async def catch_up(admin, copy):
    pending = await report_copy(admin, copy, cluster_id="")
    applied = replace(copy, erasures_applied=pending.end)
    await report_copy(admin, applied, cluster_id=pending.cluster_id)
    return pending.erasures


async def waited_for(admin):
    (status,) = await admin.describe_erasures()
    return [each.name for each in status.holders if each.name]


@pytest.mark.extended
async def test_erasure_waits_for_a_copy_until_it_confirms(broker):
    await catch_up(broker.admin, LOADER)
    await broker.admin.erase([TOPIC], keys=[KEY])
    assert await waited_for(broker.admin) == ["load"]

    await catch_up(broker.admin, LOADER)

    (status,) = await broker.admin.describe_erasures()
    assert [(it.kind, it.name) for it in status.confirmed_by] == [(HolderKind.LOADER, "load")]
    assert await waited_for(broker.admin) == []


@pytest.mark.extended
async def test_erasure_does_not_wait_for_a_copy_of_other_topics(broker):
    await catch_up(broker.admin, replace(LOADER, topics=("other",)))

    await broker.admin.erase([TOPIC], keys=[KEY])

    assert await waited_for(broker.admin) == []


@pytest.mark.extended
async def test_count_of_another_cluster_confirms_nothing(broker):
    await broker.admin.erase([TOPIC], keys=[KEY])

    pending = await report_copy(broker.admin, replace(LOADER, erasures_applied=5), cluster_id="old")

    assert (len(pending.erasures), await waited_for(broker.admin)) == (1, ["load"])


async def test_forgotten_copy_is_not_waited_for(broker):
    await catch_up(broker.admin, LOADER)
    await broker.admin.erase([TOPIC], keys=[KEY])

    await broker.admin.forget_copy("load")

    assert await waited_for(broker.admin) == []
    with pytest.raises(ResourceNotFoundError, match="has the name 'load'"):
        await broker.admin.forget_copy("load")


@pytest.mark.extended
async def test_reader_may_report_a_copy_but_not_forget_it(broker):
    await broker.set_rules(rule("read topic"))

    async with as_user(broker) as admin:
        await catch_up(admin, LOADER)
        with pytest.raises(TopicAuthorizationError):
            await admin.forget_copy("load")


async def test_copy_learns_nothing_of_other_topics(broker):
    await broker.create_topic("other")
    own = TopicSelection(topic=TOPIC, keys=(b'{"id":7}',))
    await broker.admin.erase(["other"], keys=[KEY], selections=[own])

    (erasure,) = await catch_up(broker.admin, LOADER)

    (topic,) = erasure.topics
    assert (topic.name, erasure.key_digests, erasure.user) == (TOPIC, b"", "")
    assert Selector(erasure, topic).has_identity(b"7")


@pytest.mark.extended
async def test_id_of_a_known_location_is_the_only_right_that_it_needs(broker):
    await catch_up(broker.admin, LOCATION)
    await broker.admin.erase([TOPIC], keys=[KEY])
    await broker.set_rules()

    async with as_user(broker) as admin:
        assert len(await catch_up(admin, LOCATION)) == 1
        with pytest.raises(ClusterAuthorizationError):
            await catch_up(admin, replace(LOCATION, copy_id=new_copy_id()))


async def test_id_of_a_loader_does_not_open_all_erasures(broker):
    await catch_up(broker.admin, LOADER)

    with pytest.raises(InvalidRequestError, match="another kind of copy"):
        await catch_up(broker.admin, replace(LOCATION, copy_id=LOADER.copy_id))


async def test_status_includes_the_repeats_of_an_erasure(broker):
    await broker.create_topic("late__app")
    erasure_id = await broker.admin.erase([TOPIC], keys=[KEY])
    await catch_up(broker.admin, LOCATION)
    await catch_up(broker.admin, LOADER)

    await repeat_erasure(broker.admin, erasure_id, ["late__app"])

    assert await waited_for(broker.admin) == ["/backups"]


@pytest.mark.extended
async def test_erasure_cannot_be_repeated_in_an_ordinary_topic(broker):
    erasure_id = await broker.admin.erase([TOPIC], keys=[KEY])

    with pytest.raises(InvalidRequestError, match="only be repeated in topics that Ottla derives"):
        await repeat_erasure(broker.admin, erasure_id, [TOPIC])
