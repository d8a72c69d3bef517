"""Who may do what with a subject. Kafka's ACLs have no resource type for subjects.

* ``T-key`` and ``T-value`` follow the rules of topic ``T``.
* Any other subject may be shared by all topics. A user who may describe some topic may read it.
* ALTER on the cluster allows everything, and is the only right that allows the rest: changing other
  subjects or the whole registry, and importing, which chooses ids.
"""

from collections.abc import Callable
from functools import cache

from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType


def topic_of(subject: str) -> str | None:
    """Return the topic whose keys or values a subject describes, by the default naming."""
    topic, _, part = subject.rpartition("-")
    return topic if topic and part in ("key", "value") else None


class SubjectRights:
    """Decides for the current caller. Without an ``authorizer``, everything is allowed."""

    def __init__(self, authorizer: Authorizer | None) -> None:
        self._authorizer = authorizer

    def readable(self) -> Callable[[str | None], bool]:
        """Return the test of whether the caller may read a subject, or the registry's settings."""
        authorizer = self._authorizer
        if authorizer is None or authorizer.allows(Operation.ALTER, CLUSTER):
            return lambda _: True

        @cache
        def reads_shared() -> bool:
            return authorizer.allows(Operation.DESCRIBE, CLUSTER) or authorizer.allows_some(
                Operation.DESCRIBE, ResourceType.TOPIC
            )

        def may_read(subject: str | None) -> bool:
            topic = topic_of(subject or "")
            if topic is None:
                return reads_shared()
            return authorizer.allows_topic(Operation.DESCRIBE, topic)

        return may_read

    def check_read(self, subject: str | None) -> None:
        """Raise an authorization error unless the caller may read it."""
        if not self.readable()(subject):
            self._check(Operation.DESCRIBE, _topic(subject) or CLUSTER)

    def check_change(self, operation: Operation, subject: str | None) -> None:
        """Raise an authorization error unless the caller may change it.

        ``operation`` is what the caller needs on the topic, if the subject is a topic's.
        """
        topic, authorizer = _topic(subject), self._authorizer
        if topic is None or (authorizer and authorizer.allows(Operation.ALTER, CLUSTER)):
            self._check(Operation.ALTER, CLUSTER)
        else:
            self._check(operation, topic)

    def _check(self, operation: Operation, resource: Resource) -> None:
        if self._authorizer is not None:
            self._authorizer.check(operation, resource)


def _topic(subject: str | None) -> Resource | None:
    topic = topic_of(subject or "")
    return None if topic is None else Resource(ResourceType.TOPIC, topic)
