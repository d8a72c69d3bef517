"""Rules and a stand-in for the service behind a check, for tests without a broker."""

from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.model.acls import Permission
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from tests.integration.access.secured_broker import rule

OPEN, SECRET = TopicPartition("open", 0), TopicPartition("secret", 0)


class Cluster:
    """The metadata of a broker. A right is written ``read topic open``; ``no read ...`` denies."""

    def __init__(self, *rights, topics=(), super_users=(), **image):
        topics = {
            name: TopicImage(topic_id=number, name=name, partitions=(), configs={})
            for number, name in enumerate(topics)
        }
        names = {each.topic_id: name for name, each in topics.items()}
        self.image = ClusterImage(cluster_id="c", topics=topics, topic_names=names, **image)
        self.authorizer = Authorizer(self, super_users=super_users, allow_without_rule=False)
        self.grant(*rights)

    def grant(self, *rights):
        """Replace all rules."""
        self.image = replace(self.image, acls=frozenset(map(rule_of, rights)))


def rule_of(right):
    operation, resource, *name = right.removeprefix("no ").split()
    permission = Permission.DENY if right.startswith("no ") else Permission.ALLOW
    return rule(f"{operation} {resource}", *name, permission=permission)


class Service:
    """Records the arguments of its coroutines, and responds with the function of their name."""

    def __init__(self, **responses):
        self.responses, self.calls = responses, []

    def __getattr__(self, name):
        async def call(*arguments, **options):
            self.calls.append((name, *arguments))
            return self.responses[name](*arguments, **options)

        return call


def outcome(result):
    """Return the type of an error, and any other result as it is."""
    return type(result) if isinstance(result, Exception) else result
