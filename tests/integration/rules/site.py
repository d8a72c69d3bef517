"""The broker that all cells share. Its user is a super user with a password."""

from ottla.client import NewTopic
from tests.integration.access.secured_broker import USER, SecuredBroker


class Site(SecuredBroker):
    def __init__(self, directory):
        super().__init__({"super.users": f"User:ANONYMOUS;User:{USER}"})
        self.directory = directory

    async def topic(self, partitions=1, configs=()):
        """Create a topic with a new name, and return that name."""
        name = self.unused_topic_name()
        await self.admin.create_topics([NewTopic(name, partitions, configs=dict(configs))])
        return name
