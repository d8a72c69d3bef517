"""An archived topic with compressed batches, which is deleted, recreated, restored and erased."""

import time

from ottla.client import OffsetRange
from ottla.client.blocking import Admin
from tests.checks.company.feature import OFFICER, SHOP, Feature, step
from tests.checks.company.model import compare, email_of, markers_in

TOPIC = "payments"
ARCHIVED = {"remote.storage.enable": "true", "local.retention.ms": "2000", "segment.ms": "2000"}


class Payments(Feature):
    NEEDS = ("backups",)

    def start(self):
        self._backups = self.company.features["backups"]
        self._backups.allow_restoring(TOPIC)
        self.site.allow(SHOP, f"write topic {TOPIC}")
        self.site.allow(OFFICER, f"read,delete topic {TOPIC}")
        self.site.create_topic(TOPIC, ARCHIVED)
        self._officer = self.site.enter_context(Admin(profile=self.site.profile(OFFICER)))
        self._compression = self.chance.choice(["gzip", "snappy", "lz4", "zstd"])
        self._markers, self._restored = set(), set()
        self.unstorable = set()
        """The markers of the payments that PostgreSQL rejects."""
        self._sources = {}
        """For each restored topic's id, that of the topic in its backup."""

    def work(self, customers):
        producer, sent = self.company.producer(self._compression), []
        for customer in customers:
            for partition in (0, 1):
                self._markers.add(marker := self.model.mark(customer))
                payment = {"payer": {"email": email_of(customer)}, "note": marker, "pad": "." * 99}
                if self.chance.random() < 0.2:
                    payment["pad"] = "\0"
                    self.unstorable.add(marker)
                key = str(self.chance.randrange(9))  # not a customer's id, but equal to one
                sent.append(producer.send(TOPIC, payment, key=key, partition=partition))
        for each in sent:
            each.result()

    def conditions(self, customer):
        return [f"{TOPIC}:payer.email={email_of(customer)}"]

    @step
    def recreate_topic(self):
        self._backups.back_up()
        self.site.admin.delete_topics([TOPIC])
        self.site.create_topic(TOPIC, ARCHIVED)
        self._markers = set()
        return f"recreated {TOPIC}"

    @step
    def restore_topic(self):
        backup = self._backups.choose()
        self.site.admin.delete_topics([TOPIC])
        self._markers = self._backups.restore_topic(TOPIC, backup, self._read)
        self._restored |= self._markers
        self._sources[self._topic_id()] = backup.topic_ids[TOPIC]
        return f"deleted {TOPIC}, and restored it from backup {backup.number}"

    @step
    def erase_offsets(self):
        """Half of the ranges begin at 0, where they look like those of an erasure by time alone."""
        return self._erase_offsets(self.chance.randrange(2), has_time=self.chance.random() < 0.5)

    @step
    def erase_offsets_of_restored_topic(self):
        self.company.say(self.restore_topic())
        return self._erase_offsets(0, has_time=True)

    def _erase_offsets(self, first, *, has_time):
        self.work(self.model.customers[:2])
        partition, last = self.chance.randrange(2), first + self.chance.randrange(2)
        chosen = {
            _note(each)
            for each in self.site.read(TOPIC)
            if each.partition == partition and first <= each.offset <= last
        }
        # The command would wait 20 seconds, for scheduled records that may be under way.
        ticket = self._officer.erase(
            [TOPIC],
            offsets=[OffsetRange(partition=partition, start_offset=first, end_offset=last + 1)],
            from_ms=int(time.time() - 3600) * 1000 if has_time else None,
            erasure_id=self.company.new_ticket(),
        )
        self._markers -= chosen
        self.model.in_doubt |= chosen
        for each in self._backups_of_lineage():
            each.contents[TOPIC] -= chosen
        self.company.unproven[ticket] = chosen - self._restored
        self.company.await_none(self.differences)
        return f"{ticket} erases {TOPIC} {partition}:{first}-{last}{', by time too' * has_time}"

    def differences(self):
        return compare(TOPIC, self._read(TOPIC), self.model.kept(self._markers))

    def contents(self):
        return {TOPIC: self._markers}

    def finish(self):
        for each in self._backups.backups:
            self._backups.restore_topic(TOPIC, each, self._read, f"{TOPIC}-{each.number}x")

    def _backups_of_lineage(self):
        """Yield the backups of this topic, and of those from which it was restored."""
        topic_id = self._topic_id()
        while topic_id is not None:
            yield from (x for x in self._backups.backups if x.topic_ids[TOPIC] == topic_id)
            topic_id = self._sources.get(topic_id)

    def _topic_id(self):
        return self.site.admin.describe_topics([TOPIC])[0].topic_id

    def _read(self, topic):
        return {_note(each) for each in self.site.read(topic)}


def _note(record):
    (marker,) = (each for each in markers_in(record.value) if not each.endswith("_0_"))
    return marker
