"""The objects of one partition, which a test stores one by one."""

from itertools import count

from ottla.cluster.replicas.archive.inspection import Inspection
from ottla.cluster.replicas.archive.survey import Survey
from ottla.model.archive import Archive, ArchivedEpoch
from ottla.model.archive_repair import ArchiveCheck, ArchiveReport
from ottla.storage.chunks.manifest import encode_page
from ottla.storage.chunks.names import parse_name
from ottla.storage.chunks.rebuilding import covering
from simulation.machines.store import SimulatedStore
from tests.storage.stored_chunks import batches, examined, named

EPOCHS = (ArchivedEpoch(0, 0),)


def archive_of(root, start_offset=0):
    return Archive(
        version=parse_name(root.name).version,
        start_offset=start_offset,
        end_offset=root.end_offset,
        manifest=root,
        epochs=EPOCHS,
    )


def path(entry):
    return f"web/{entry.name}"


class Directory:
    """A full page has three entries."""

    def __init__(self):
        self.bucket, self.read, self._serials = SimulatedStore(), [], count()
        self.bucket.before_call = lambda kind, name: kind == "get" and self.read.append(name)

    def chunk(self, start, end, content=None, **attempt):
        """By default, it has a batch at each offset."""
        content = batches(*range(start, end)) if content is None else content
        name = named(start, serial=next(self._serials), **attempt)
        self.bucket.put(f"web/{name}", content)
        return covering(examined(content, start, name=name).entry, range(start, end))

    def chunks(self, start, end, **attempt):
        return [self.chunk(n, n + 1, **attempt) for n in range(start, end)]

    def page(self, *entries, **attempt):
        name = named(entries[0].start_offset, serial=next(self._serials), suffix="page", **attempt)
        entry, content = encode_page(name, entries)
        self.bucket.put(path(entry), content)
        return entry

    def lose(self, entry):
        self.bucket.lose(path(entry))
        return entry

    def keep(self, marker):
        self.bucket.put(f"web/kept/{marker}", b"")

    def markers(self):
        return self.bucket.children("web/kept")

    def survey(self, **options):
        return Survey(self.bucket.client(), "web", page_entries=3, **options)

    async def inspect(self, root, *, start=0, cached=(), suspects=(), garbage=(), **options):
        async def is_current(entry):
            return entry not in garbage

        self.report = ArchiveReport()
        found = Inspection(
            self.survey(),
            archive_of(root),
            ArchiveCheck(**options),
            self.report,
            cached=dict(cached).get,
            suspects=suspects,
            is_current=is_current,
        )
        await found.run(lambda: start)
        return found
