"""One partition in virtual time, with the test in the place of all that surrounds it."""

from types import SimpleNamespace
from uuid import UUID

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.partition import Partition, PartitionContext
from ottla.cluster.replicas.partitions.readers import Watch, Watchlist
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.replacing import replace
from ottla.replication.follower import LinkOpened
from ottla.replication.leader import FollowerFetched, IsrMember, PartitionLeader
from simulation.loop import now_ms
from tests.cluster.replicas.rounds.test_round_steps import Follower, Site
from tests.cluster.world import DIRECTORY, ME, OTHER, UPTIME_MS, Counted, IdleProgress, partition
from tests.storage.world import NOW_MS, PARTITION, World, batch

BOTH = (ME, OTHER)
DEPOSED = NotLeaderOrFollowerError("deposed")


def settings_of(**configs):
    return PartitionSettings.of(
        {key.replace("_", "."): str(value) for key, value in configs.items()},
        broker_configs={},
        producer_id_expiration_ms=86_400_000,
    )


def image_of(*, leader, isr=BOTH, epoch=1, **fields):
    return replace(partition(BOTH, leader=leader, isr=isr, leader_epoch=epoch), **fields)


class ObservedLeader(PartitionLeader):
    def __init__(self, **state):
        super().__init__(**state)
        self.steps = []

    def step(self, event, *, now_ms):
        self.steps.append((type(event), now_ms - UPTIME_MS))
        return super().step(event, now_ms=now_ms)


class ObservedPartition(Partition):
    leader_type = ObservedLeader


class Fetcher:
    """Is also the call to the leader. Truncates when the test says so."""

    def __init__(self):
        self.assigned, self.begins, self.planned, self.removals = [], [], [], []
        self.acknowledgements = Pending(lambda: None)

    def assign(self, following):
        self.assigned.append(following)
        following.call = self
        following.step(LinkOpened())

    def release(self, following):
        self.assigned.remove(following)

    def begin(self, _following, effect):
        self.begins.append(effect)

    def truncate(self, planned):
        self.planned.append(planned)

    def finish_restart(self, error=None):
        planned = self.planned.pop()
        if error is None:
            planned.log.start_at(planned.offset, now_ms=NOW_MS)
        planned.done(error)

    def remove_later(self, _removed, delay_ms):
        self.removals.append(delay_ms)


class LonePartition:
    """Its log has ``records`` batches of epoch 1, of which those before ``start`` are deleted."""

    def __init__(
        self, *, records=3, start=0, high_watermark=0, is_synced=True, directory=None, **configs
    ):
        self.site, self.storage, self.fetcher = Site(), World(), Fetcher()
        self.log, settings = self.storage.log, settings_of(**configs)
        self.log.reconfigure(settings.log)
        self.storage.append_each(records)
        if is_synced:
            self.log.flush()
        self.log.delete_records_before(start)
        self.starts_to_keep, self.proposals, self.damage = [], [], []
        clock = SimpleNamespace(
            now_ms=lambda: UPTIME_MS + now_ms(), wall_ms=lambda: NOW_MS + now_ms()
        )
        self.context = PartitionContext(
            directory=directory or DataDirectory(DIRECTORY),
            rounds=self.site.rounds,
            log_starts=SimpleNamespace(keep=self.starts_to_keep.append),
            waiters=Waiters.none_yet(clock),
            clock=clock,
            fetcher=self.fetcher,
            propose_isr=self._proposed,
            damage_found=lambda *report: self.damage.append(report),
        )
        self.partition = ObservedPartition(
            topic_partition=PARTITION,
            topic_id=UUID(int=1),
            log=self.log,
            settings=settings,
            context=self.context,
            instruments=Counted().topic(PARTITION.topic),
            known_high_watermark=high_watermark,
        )

    def _proposed(self, _partition, effect):
        self.proposals.append((now_ms(), [member.broker_id for member in effect.members]))

    def lead(self, *, serving=BOTH, **fields):
        image = image_of(leader=ME, **fields)
        self.partition.lead(image, broker=IsrMember(ME, 1), serving=frozenset(serving))
        return self.partition.leader

    def follow(self, **fields):
        self.partition.follow(image_of(leader=OTHER, **fields), broker_id=ME)
        return self.partition.following

    def append(self, *batches, acks=1):
        return self.partition.append(batches or [batch()], acks=acks)

    def follower_fetches(self, offset, *, log_start_offset=None):
        epoch = self.partition.leader.leader_epoch
        self.partition.step_leader(FollowerFetched(OTHER, 1, epoch, offset, log_start_offset))

    def hold_rounds(self):
        """Let small appends wait for a round, because the follower has not acknowledged one."""
        self.site.rounds.add_follower(Follower(OTHER))
        self.site.rounds.outgoing.on_sent(OTHER, 0)

    def stream(self):
        """Add a follower's stream; return what is not empty once it has been notified."""
        progress = IdleProgress()
        progress.updates = Pending(lambda: None)
        self.partition.followers[progress] = None
        return progress.changes.members

    def consumer(self):
        """Return the watchlist of a consumer that waits for the partition."""
        watch, watchlist = Watch(), Watchlist(self.context.waiters.reads)
        watch.watchlist, watch.topic_partition = watchlist, PARTITION
        watch.read_committed, watch.offset = False, 0
        watchlist.due[watch] = None
        watchlist.take()
        return watchlist
