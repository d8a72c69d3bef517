"""A rejection names the caller, the operation and the resource, in a message of bounded length."""

from types import SimpleNamespace

import pytest

from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.image import ClusterImage


@pytest.mark.parametrize(
    ("resource", "named"),
    [
        (CLUSTER, "cluster"),
        (Resource(ResourceType.TOPIC, "web"), "topic web"),
        (Resource(ResourceType.TRANSACTIONAL_ID, "pay"), "transactional-id pay"),
        (Resource(ResourceType.GROUP, "g" * 30_000), "group " + "g" * 100),
    ],
    ids=["cluster", "topic", "transactional id", "long name"],
)
def test_rejection_states_what_is_forbidden_and_the_remedy(resource, named):
    metadata = SimpleNamespace(image=ClusterImage(cluster_id="c"))
    authorizer = Authorizer(metadata, super_users=(), allow_without_rule=False)

    assert str(authorizer.refusal(Operation.DESCRIBE, resource)) == (
        f"User:ANONYMOUS may not describe the {named}; "
        "an administrator can allow it (ottla acl add)"
    )
