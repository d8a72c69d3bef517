"""The operations that rules use, which each interface performs in its own way.

An operation returns when it has succeeded, and raises ``RejectedError`` with the message that the
user gets. An interface either implements an operation, or names it in ``lacks``.
"""


class RejectedError(Exception):
    """The interface, or the cluster behind it, has rejected an operation."""


OPERATIONS = {
    "create_topic": "(name, *, replicas)",
    "create_topic_with_configs": "(name, configs)",
    "set_topic_config": "(topic, key, value)",
    "set_default": "(key, value), for all brokers",
    "add_partitions": "(topic, total)",
    "delete_topic": "(topic)",
    "write": "(topic, key, value), both text; the value None is a tombstone",
    "add_acl": "(acl)",
    "test_access": "(topic): whether the user may read it",
    "set_quota": "(user, key, value)",
    "add_user": "(name)",
    "delete_user": "(name)",
}


class Interface:
    """One way to reach the cluster of a ``Site``, as its user."""

    name: str
    lacks: frozenset[str] = frozenset()
    slow: frozenset[str] = frozenset()
    """Operations that start a process."""

    def __init__(self, site):
        self.site = site

    async def start(self):
        pass

    async def stop(self):
        pass
