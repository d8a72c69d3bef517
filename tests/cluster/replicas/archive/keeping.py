"""The parts that keep an archive, around a store in memory and the controller's own decisions."""

from itertools import count

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.archive.claims import Claims
from ottla.cluster.replicas.archive.collector import Collector
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.controller.archive_records import archive_in, cluster_archive_in
from ottla.controller.archives import decide_on_archive
from ottla.controller.requests import CatchUp
from ottla.controller.state import MetadataState
from ottla.model.errors import RequestTimedOutError
from ottla.model.replacing import replace
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME

DELAY_MS = 1_000
SESSION_MS = 100


class Keeping:
    """A base for a broker with ``image``, ``metadata``, ``clock``, ``replicas`` and ``publish``."""

    def keep_archive(self, bucket=None):
        self.bucket, self.requests = bucket or SimulatedStore(), []
        self.has_controller, self.unseen = True, {}
        """Changes of the metadata that this broker learns when it catches up."""
        self.objects = ArchiveObjects(self.bucket.client(), self.metadata, self.clock)
        catch_up, self._serials = MetadataCatchUp(self, self.metadata), count()
        self.claims = Claims(
            self.objects,
            self,
            catch_up,
            broker_id=ME,
            incarnation_id=bytes(16),
            unique=self.unique,
            clock=self.clock,
            session_timeout_ms=SESSION_MS,
        )
        self.collector = Collector(
            self.replicas,
            self.objects,
            self.claims,
            catch_up,
            clock=self.clock,
            delay_ms=lambda: DELAY_MS,
        )

    def unique(self):
        return f"u{next(self._serials)}"

    async def submit(self, request, *, timeout_ms):
        if not self.has_controller:
            raise RequestTimedOutError(f"no controller for {timeout_ms} ms")
        if self.unseen:
            await self.publish(**self.unseen)
            self.unseen = {}
        if isinstance(request, CatchUp):
            return
        self.requests.append(request)
        for record in decide_on_archive(MetadataState(image=self.image), request, {}).records:
            if record.HasField("cluster_archive_changed"):
                await self.publish(archive=cluster_archive_in(record.cluster_archive_changed))
            else:
                await self.set_archive(
                    archive_in(record.archive_changed.archive), request.partition
                )

    async def set_archive(self, archive, number=0, **changes):
        topic = self.image.topics["web"]
        partitions = list(topic.partitions)
        partitions[number] = replace(partitions[number], archive=archive, **changes)
        await self.publish(topics={"web": replace(topic, partitions=tuple(partitions))})

    async def collect(self, after_ms=DELAY_MS):
        self.clock.passed_ms += after_ms
        await self.collector.run_due()

    async def allow_deletion(self):
        await self.claims.may_delete()
        await self.claims.renew()

    def stored(self, suffix):
        return sorted(name for name in self.bucket.objects if name.endswith(suffix))

    def fail_calls(self, kind, suffix="", *, after=0):
        """Let some calls to the store fail, and no others."""
        calls = count()

        def before(called, name):
            self.bucket.is_down = called == kind and name.endswith(suffix) and next(calls) >= after

        self.bucket.before_call = before

    def mend_store(self):
        self.fail_calls("")
