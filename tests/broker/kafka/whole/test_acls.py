"""A broker that enforces no rules says so, which MirrorMaker takes as "there are none to copy"."""

import pytest

from ottla.common.wire.messages.describe_acls import DescribeAclsRequest
from tests.broker.kafka.whole.broker import WholeBroker

pytestmark = pytest.mark.asyncio(loop_scope="module")

ANY = 1
SECURITY_DISABLED = 54


async def test_open_broker_answers_that_security_is_disabled(broker: WholeBroker) -> None:
    every = DescribeAclsRequest(
        resource_type_filter=ANY, pattern_type_filter=ANY, operation=ANY, permission_type=ANY
    )

    assert (await broker.ask(3, every)).error_code == SECURITY_DISABLED
