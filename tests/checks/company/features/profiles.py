"""A topic with a key index, which is read by key, and restored."""

from ottla.client.blocking import Keys
from tests.checks.company.feature import OFFICER, SHOP, Feature, step
from tests.checks.company.model import compare, customer_of, markers_in

TOPIC = "profiles"


class Profiles(Feature):
    NEEDS = ("backups",)

    def start(self):
        self._backups = self.company.features["backups"]
        self._backups.allow_restoring(TOPIC)
        self.site.allow(SHOP, f"read,write topic {TOPIC}")
        self.site.allow(OFFICER, f"read,delete topic {TOPIC}")
        self.site.create_topic(TOPIC, {"key.index": "true"})
        self._versions = []
        self._connect()

    def work(self, customers):
        for each in customers:
            self._versions.append(marker := self.model.mark(each))
            self._keys.put(str(each), {"note": marker})

    def topics_by_key(self):
        return [TOPIC]

    @step
    def restore_indexed_topic(self):
        backup = self._backups.choose()
        self.site.admin.delete_topics([TOPIC])
        restored = self._backups.restore_topic(TOPIC, backup, self._read)
        self._versions = sorted(restored, key=lambda marker: int(marker.split("_")[2]))
        self._keys.stop()
        self._connect()
        return f"deleted {TOPIC}, and restored it from backup {backup.number}"

    def differences(self):
        kept = self.model.kept(self._versions)
        latest = {customer_of(each): each for each in self._versions if each in kept}
        names = [str(each) for each in range(1, max(self.model.customers) + 1)]
        yield from compare("get_many", markers_in(self._keys.get_many(names)), {*latest.values()})
        yield from compare("history", markers_in([self._keys.history(x) for x in names]), kept)
        yield from compare("iter_keys", {*map(int, self._keys.iter_keys())}, {*latest})

    def contents(self):
        return {TOPIC: self._versions}

    def _connect(self):
        self._keys = self.site.enter_context(Keys(TOPIC, profile=self.site.profile(SHOP)))

    def _read(self, topic):
        return markers_in([each.value for each in self.site.read(topic)])
