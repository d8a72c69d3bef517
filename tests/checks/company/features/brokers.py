"""The brokers die, and their files and logs are searched."""

from tests.checks.company.feature import Feature, absence, step
from tests.checks.company.search import search_bytes, search_files


class Brokers(Feature):
    @step
    def kill_broker(self):
        number = self._kill()
        self.company.work()
        self._revive(number)
        return f"killed broker {number}"

    @absence
    def broker_is_down(self):
        number = self._kill()
        yield f"unavailable broker {number}"
        self._revive(number)

    def places(self):
        yield from search_files(self.site.cluster.data_directory)
        yield from search_files(self.site.archive)
        for number, broker in enumerate(self.site.cluster.brokers):
            yield f"the log of broker {number}", search_bytes(broker.stderr().encode())

    def _kill(self):
        number = self.chance.randrange(len(self.site.cluster.brokers))
        self.site.outages += 1
        self.site.cluster.brokers[number].kill()
        return number

    def _revive(self, number):
        self.site.cluster.brokers[number].start()
        self.company.await_none(self._lagging_partitions)

    def _lagging_partitions(self):
        """The next kill must leave two replicas in sync."""
        for topic in self.site.admin.describe_topics(
            self.site.admin.list_topics(include_internal=True)
        ):
            for each in topic.partitions:
                if len(each.in_sync_replicas) < len(each.replicas):
                    yield f"{topic.name} has a replica that is not in sync"
