"""Backups in a directory. A restore has all that was not erased, and nothing else."""

import shutil
from dataclasses import dataclass

from tests.checks.company.feature import Feature, absence, step
from tests.checks.company.model import FaultError, compare
from tests.checks.company.search import search_files
from tests.checks.company.site import SUPER_USER

RESTORER = "restorer"


@dataclass
class Backup:
    number: int
    contents: dict[str, set[str]]
    topic_ids: dict[str, object]


class Backups(Feature):
    def start(self):
        self.location, self.backups = self.site.folder / "backups", []

    def allow_restoring(self, topic):
        rights = "create,write,alter-configs,delete"
        self.site.allow(RESTORER, f"{rights} topic {topic}", f"{rights} topic {topic}-*")

    @step
    def back_up(self):
        features = self.company.features.values()
        contents = {name: set(x) for each in features for name, x in each.contents().items()}
        # A cluster with scheduled records needs a super user.
        self.site.ottla(SUPER_USER, "backup", "create", self.location)
        ids = {each.name: each.topic_id for each in self.site.admin.describe_topics(contents)}
        self.backups.append(Backup(len(self.backups) + 1, contents, ids))
        return f"created backup {len(self.backups)}"

    @step
    def restore_cluster(self):
        backup = self.choose()
        self._check_restored_cluster(backup)
        return f"restored backup {backup.number} into new directories"

    @absence
    def location_is_unreachable(self):
        self.choose()
        moved = self.location.rename(self.location.with_name("unmounted"))
        yield str(self.location)
        moved.rename(self.location)

    def choose(self):
        if not self.backups:
            self.back_up()
        return self.chance.choice(self.backups)

    def restore_topic(self, topic, backup, read_markers, name=None):
        """Restore a topic, check it, and return its markers."""
        options = ["--backup", backup.number, "--topic", topic, "--no-offsets", "--yes"]
        self.site.ottla(RESTORER, "restore", self.location, *options, *["--as", name] * bool(name))
        found = read_markers(name or topic)
        self._check(backup, topic, found)
        return found

    def finish(self):
        for each in self.backups:
            self._check_restored_cluster(each)
        self._restore(self.site.archive)

    def _check_restored_cluster(self, backup):
        data = self._restore(self.location, "--backup", backup.number)
        for topic, expected in backup.contents.items():
            files = search_files(data, f"broker-0/{topic}-[0-9]/*.log")
            self._check(backup, topic, expected & set().union(*(found for _, found in files)))

    def _restore(self, source, *options):
        data = self.site.folder / "restored"
        shutil.rmtree(data, ignore_errors=True)
        brokers = ["--broker-ids", "0", "--voter-ids", "0"]
        self.site.ottla(RESTORER, "restore", source, "--data", data, *brokers, *options, "--yes")
        self.company.check_erased(search_files(data))
        return data

    def _check(self, backup, topic, found):
        expected = self.model.kept(backup.contents[topic])
        expected -= self.model.in_doubt - found
        if faults := list(compare(f"{topic} from backup {backup.number}", found, expected)):
            raise FaultError("\n".join(faults))
