"""The members of a classic group are described with the assignment that their leader wrote."""

import pytest

from ottla.broker.grpc.group_description import described
from ottla.common.wire.codec import write_message
from ottla.common.wire.messages.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from tests.coordinator.shell import Member, Shell

WEB = TopicPartition(topic="web", partitions=[1, 0])
BODY = write_message(ConsumerProtocolAssignment(assigned_partitions=[WEB]), 0)


class Groups:
    def __init__(self, shell):
        self._shell = shell

    async def submit(self, request):
        return self._shell.answered(request)

    async def coordinator_of(self, group_id):
        return 0


@pytest.mark.parametrize(
    ("protocol_type", "assignment", "expected"),
    [
        ("consumer", b"\x00\x00" + BODY, {"web": [0, 1]}),
        ("consumer", b"\x00\x63" + BODY + b"added later", {"web": [0, 1]}),
        ("consumer", b"\x00\x00" + BODY[:7], {}),
        ("consumer", b"", {}),
        ("connect", b"\x00\x00" + BODY, {}),
    ],
    ids=["version 0", "future version", "truncated", "empty", "other protocol"],
)
async def test_assignment_is_shown_if_it_can_be_read(protocol_type, assignment, expected):
    shell = Shell()
    member = Member(shell, protocol_type=protocol_type)
    token = member.ask_to_join()
    shell.wait(5_000)
    member.has_joined(token)
    member.ask_to_sync({member.member_id: assignment})

    (shown,) = (await described(Groups(shell), shell.image, "g")).members

    assert {each.topic: each.partitions for each in shown.assignment.topics} == expected
