"""What the controller looks up to check a change, so that it need not read all other metadata.

The indexes are derived from the image, and follow its changes. They are not stored.
"""

from collections.abc import Mapping

from msgspec import Struct

from ottla.model.image import ClusterImage
from ottla.model.ip_addresses import canonical_host
from ottla.model.shared_map import SharedMap, changed_keys, with_members
from ottla.model.users import ScramCredential, ScramMechanism, UserMechanism


class Indexes(Struct, frozen=True, kw_only=True):
    """The indexes of one image."""

    dotted_topics: SharedMap[str, frozenset[str]] = SharedMap()
    """The topics with a dot in their names, by :func:`metric_name`."""
    quota_addresses: SharedMap[str, frozenset[str]] = SharedMap()
    """The spellings in which addresses have quotas, by the canonical one."""
    user_count: int = 0
    """The users that have a password."""

    def following(self, before: ClusterImage, after: ClusterImage) -> Indexes:
        """Return the indexes of ``after``, if these are those of ``before``."""
        topics = {
            (metric_name(name), name): name in after.topics
            for name in changed_keys(before.topics, after.topics)
            if "." in name and (name in before.topics) != (name in after.topics)
        }
        addresses = {
            (canonical_host(entity.ip), entity.ip): entity in after.client_quotas
            for entity in changed_keys(before.client_quotas, after.client_quotas)
            if entity.ip
        }
        old, new = before.user_credentials, after.user_credentials
        users = {each.user for each in changed_keys(old, new)}
        return Indexes(
            dotted_topics=with_members(self.dotted_topics, topics),
            quota_addresses=with_members(self.quota_addresses, addresses),
            user_count=self.user_count
            + sum(has_password(new, user) - has_password(old, user) for user in users),
        )


def metric_name(topic: str) -> str:
    """Return a topic's name as metrics have it, which do not distinguish dots from underscores."""
    return topic.replace(".", "_")


def has_password(credentials: Mapping[UserMechanism, ScramCredential], user: str) -> bool:
    """Return whether a user has a credential of any mechanism."""
    return any(UserMechanism(user, mechanism) in credentials for mechanism in ScramMechanism)
