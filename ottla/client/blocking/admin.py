"""The admin client for programs without an event loop."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Unpack

from ottla.client.admin.access import AccessVerdict
from ottla.client.admin.admin import Admin as AsyncioAdmin
from ottla.client.admin.dead_letters import DeadLetter, Resolution
from ottla.client.admin.groups import GroupDescription, GroupListing
from ottla.client.admin.job_lists import JobDescription, JobPage, JobState
from ottla.client.admin.jobs import JobCounts
from ottla.client.admin.queue_state import QueueDescription
from ottla.client.admin.transactions import TransactionDescription, TransactionListing
from ottla.client.admin.values import (
    ClusterDescription,
    CreatedTopic,
    MetadataChange,
    NewTopic,
    ReportedLog,
    TopicDescription,
)
from ottla.client.blocking.client import BlockingClient
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.host_process import ProcessLock
from ottla.client.loop_thread import LoopThread
from ottla.client.offset_lookup import OffsetFound
from ottla.client.settings import BOOTSTRAP_DEFAULT, ConnectionOptions
from ottla.model.acls import EVERY, Acl, AclFilter, Operation, ResourceType
from ottla.model.administration import (
    BrokerDescription,
    ConfigChange,
    ConfigEntry,
    ConfigResource,
    PlannedMove,
    QuorumDescription,
    RecentChange,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from ottla.model.moves import MoveGoal, MovesDescription


class Admin(BlockingClient):
    """Administers a cluster.

    Each method behaves like the method of the same name in :class:`ottla.client.Admin`.
    """

    def __init__(
        self,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConnectionOptions],
    ) -> None:
        self._admin = AsyncioAdmin(bootstrap_servers, **options)
        super().__init__(start=self._admin.start, stop=self._admin.stop)
        self._starting = ProcessLock()

    def pause(self) -> None:
        """Disconnect until the next use, if idle. This happens automatically before a fork."""
        self._before_fork()

    def _can_restart_in_child(self) -> bool:
        return True

    def _running(self) -> LoopThread:
        with self._starting():  # a second caller waits until the client has started
            return super()._running()

    def _before_fork(self) -> None:
        """Disconnect until the next use, unless another thread waits for an answer."""
        thread = self._thread
        if thread is None or self._is_stopped or self._callers:
            return
        self._thread = None
        thread.call(self._admin.stop())
        thread.release()

    def create_topics(
        self,
        topics: Iterable[NewTopic],
        *,
        validate_only: bool = False,
        timeout_ms: int = 30_000,
    ) -> list[CreatedTopic]:
        """Create topics, and wait until every partition has a leader."""
        return self._call(
            self._admin.create_topics, topics, validate_only=validate_only, timeout_ms=timeout_ms
        )

    def delete_topics(self, names: Iterable[str]) -> None:
        """Delete topics with all their records."""
        self._call(self._admin.delete_topics, names)

    def create_partitions(self, totals: Mapping[str, int], *, validate_only: bool = False) -> None:
        """Raise the number of partitions of topics to new totals."""
        self._call(self._admin.create_partitions, totals, validate_only=validate_only)

    def list_topics(self, *, include_internal: bool = False) -> list[str]:
        """Return the names of all topics, sorted."""
        return self._call(self._admin.list_topics, include_internal=include_internal)

    def describe_topics(
        self, names: Iterable[str] | None = None, *, include_internal: bool = False
    ) -> list[TopicDescription]:
        """Describe the topics named, or all of them."""
        return self._call(self._admin.describe_topics, names, include_internal=include_internal)

    def create_queue(
        self,
        name: str,
        *,
        partitions: int = 0,
        replication_factor: int = 0,
        configs: Mapping[str, str] | None = None,
    ) -> bool:
        """Create the missing parts of a queue, and return whether there were any."""
        return self._call(
            self._admin.create_queue,
            name,
            partitions=partitions,
            replication_factor=replication_factor,
            configs=configs,
        )

    def list_queues(self) -> list[str]:
        """Return the names of all queues and other share groups, sorted."""
        return self._call(self._admin.list_queues)

    def describe_queue(self, name: str) -> QueueDescription:
        """Return a queue's members, settings and counts."""
        return self._call(self._admin.describe_queue, name)

    def dead_letters(
        self, name: str, ids: Iterable[str] | None = None, *, limit: int = 100
    ) -> list[DeadLetter]:
        """Return the oldest dead letters that were neither resent nor discarded."""
        return self._call(self._admin.dead_letters, name, ids, limit=limit)

    def resend_dead_letters(self, name: str, ids: Iterable[str] | None = None) -> Resolution:
        """Send dead letters to their original topic as new records; by default, all of them."""
        return self._call(self._admin.resend_dead_letters, name, ids)

    def discard_dead_letters(self, name: str, ids: Iterable[str] | None = None) -> Resolution:
        """Discard dead letters; by default, all."""
        return self._call(self._admin.discard_dead_letters, name, ids)

    def list_jobs(
        self,
        name: str,
        state: JobState,
        *,
        cursor: str | None = None,
        limit: int = 100,
        search: str = "",
    ) -> JobPage:
        """Return a page of a queue's waiting, running, retrying, scheduled or dead jobs."""
        return self._call(
            self._admin.list_jobs, name, state, cursor=cursor, limit=limit, search=search
        )

    def describe_job(self, name: str, job_id: str) -> JobDescription | None:
        """Return the job with an id from a list; ``None`` if it is no longer in any list."""
        return self._call(self._admin.describe_job, name, job_id)

    def cancel_jobs(self, name: str, ids: Iterable[str]) -> int:
        """Cancel waiting, retrying and scheduled jobs, and return how many were cancelled."""
        return self._call(self._admin.cancel_jobs, name, ids)

    def run_jobs_now(self, name: str, ids: Iterable[str]) -> int:
        """End the wait of retrying and scheduled jobs, and return how many were waiting."""
        return self._call(self._admin.run_jobs_now, name, ids)

    def purge_queue(self, name: str) -> int:
        """Cancel all waiting, retrying and scheduled jobs, and return their number."""
        return self._call(self._admin.purge_queue, name)

    def count_scheduled(self, topic: str) -> int:
        """Return the number of scheduled records that wait for delivery to a topic."""
        return self._call(self._admin.count_scheduled, topic)

    def job_history(self, name: str) -> list[JobCounts]:
        """Return the minutes of the last 24 hours in which attempts ended, oldest first."""
        return self._call(self._admin.job_history, name)

    def reset_queue(self, name: str, offsets: Mapping[TopicPartition, int]) -> None:
        """Deliver all records from these offsets on, with fresh attempts, and none before them."""
        self._call(self._admin.reset_queue, name, offsets)

    def delete_queue(self, name: str, *, keep_topic: bool = False) -> None:
        """Delete a queue's group, settings, topic and dead letters."""
        self._call(self._admin.delete_queue, name, keep_topic=keep_topic)

    def describe_configs(
        self, resources: Iterable[ConfigResource], *, keys: Iterable[str] = ()
    ) -> dict[ConfigResource, list[ConfigEntry]]:
        """Return the settings of topics and brokers, optionally only ``keys``."""
        return self._call(self._admin.describe_configs, resources, keys=keys)

    def alter_configs(
        self,
        changes: Mapping[ConfigResource, Iterable[ConfigChange]],
        *,
        validate_only: bool = False,
    ) -> None:
        """Change the given settings and keep the others, atomically for each resource."""
        self._call(self._admin.alter_configs, changes, validate_only=validate_only)

    def describe_cluster(self) -> ClusterDescription:
        """Describe the cluster as a whole."""
        return self._call(self._admin.describe_cluster)

    def schema_registry_urls(self) -> list[str]:
        """Return the URLs of the schema registry, those of serving brokers first."""
        return self._call(self._admin.schema_registry_urls)

    def schema_registry_url(self) -> str | None:
        """Return one URL of the schema registry; ``None`` if no broker serves it."""
        return self._call(self._admin.schema_registry_url)

    def describe_broker(
        self,
        broker_id: int | None = None,
        *,
        with_partitions: bool = True,
        include_fenced: bool = False,
    ) -> BrokerDescription:
        """Ask a broker to describe itself; ``None`` means whichever responds first."""
        return self._call(
            self._admin.describe_broker,
            broker_id,
            with_partitions=with_partitions,
            include_fenced=include_fenced,
        )

    def describe_quorum(self, broker_id: int | None = None) -> QuorumDescription:
        """Describe the metadata quorum as one broker sees it; ``None`` means any broker."""
        return self._call(self._admin.describe_quorum, broker_id)

    def list_recent_changes(self, broker_id: int | None = None) -> list[RecentChange]:
        """Return the cluster's recent changes as one broker saw them, newest first."""
        return self._call(self._admin.list_recent_changes, broker_id)

    def set_draining(self, broker_id: int, *, draining: bool) -> None:
        """Set whether a broker is draining, which means that it gets no new replicas."""
        self._call(self._admin.set_draining, broker_id, draining=draining)

    def unregister_broker(self, broker_id: int) -> None:
        """Unregister a broker that is permanently gone."""
        self._call(self._admin.unregister_broker, broker_id)

    def readmit_voter(self, broker_id: int, directory_id: bytes) -> None:
        """Let a voter that lost its data directory vote again, with the one it has now."""
        self._call(self._admin.readmit_voter, broker_id, directory_id)

    def add_voter(self, broker_id: int) -> list[int]:
        """Make a running broker a voter, unless it is one, and return the voters."""
        return self._call(self._admin.add_voter, broker_id)

    def remove_voter(self, broker_id: int) -> list[int]:
        """Make a voter an observer, unless it is one, and return the voters."""
        return self._call(self._admin.remove_voter, broker_id)

    def set_voters(
        self, broker_ids: Iterable[int], *, on_change: Callable[[list[int]], None] | None = None
    ) -> list[int]:
        """Add and then remove voters, one at a time, until ``broker_ids`` are the voters."""
        return self._call(self._admin.set_voters, broker_ids, on_change=on_change)

    def raise_metadata_level(self, level: int | None = None, *, validate_only: bool = False) -> int:
        """Finish an upgrade by raising the metadata level, and return the new level."""
        return self._call(self._admin.raise_metadata_level, level, validate_only=validate_only)

    def watch_metadata(self, topics: Iterable[str] | None = None) -> Iterator[MetadataChange]:
        """Yield the brokers and topics, then every change; blocks until the next one."""
        changes = self._call_nowait(self._admin.watch_metadata, topics)
        try:
            while True:
                yield self._call(changes.__anext__)
        finally:
            if not self._is_stopped:
                self._call(changes.aclose)

    def reassign(self, replicas: Mapping[TopicPartition, Sequence[int]]) -> None:
        """Start moving partitions to other brokers; an empty list cancels the move."""
        self._call(self._admin.reassign, replicas)

    def plan_rebalancing(self, *, draining: Iterable[int] = ()) -> list[PlannedMove]:
        """Return the replica moves that would balance the brokers, without moving anything."""
        return self._call(self._admin.plan_rebalancing, draining=draining)

    def start_moves(self, goal: MoveGoal) -> None:
        """Have the controller move replicas towards a goal, a few partitions at a time."""
        self._call(self._admin.start_moves, goal)

    def set_replication_factor(self, topic: str, replication_factor: int) -> None:
        """Start adding or removing replicas of a topic."""
        self._call(self._admin.set_replication_factor, topic, replication_factor)

    def describe_moves(self) -> MovesDescription:
        """Return the goals that are not reached yet, and all reassignments in progress."""
        return self._call(self._admin.describe_moves)

    def cancel_moves(self) -> None:
        """Give up all goals; reassignments in progress finish."""
        self._call(self._admin.cancel_moves)

    def elect_leaders(
        self,
        partitions: Iterable[TopicPartition] | None = None,
        *,
        unclean: bool = False,
        leader: int | None = None,
    ) -> list[TopicPartition]:
        """Elect preferred leaders (any, with ``unclean``); return the changed partitions."""
        return self._call(self._admin.elect_leaders, partitions, unclean=unclean, leader=leader)

    def list_reported_logs(self) -> list[ReportedLog]:
        """Return the log state that the replicas of leaderless partitions have reported."""
        return self._call(self._admin.list_reported_logs)

    def list_offsets(
        self, positions: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetFound]:
        """Find offsets: by time, or EARLIEST, LATEST, MAX_TIMESTAMP."""
        return self._call(self._admin.list_offsets, positions)

    def times_written(
        self, offsets: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, int | None]:
        """Return when the first record at or after each offset was written; None: there is none."""
        return self._call(self._admin.times_written, offsets)

    def delete_records(
        self, before_offsets: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, int]:
        """Delete the records before an offset (-1: all committed); return the log start offsets."""
        return self._call(self._admin.delete_records, before_offsets)

    def list_groups(
        self, *, states: Iterable[str] = (), types: Iterable[str] = ()
    ) -> list[GroupListing]:
        """Return the cluster's groups, optionally filtered by state and type."""
        return self._call(self._admin.list_groups, states=states, types=types)

    def describe_group(self, group_id: str) -> GroupDescription:
        """Return a group with its members."""
        return self._call(self._admin.describe_group, group_id)

    def delete_group(self, group_id: str) -> None:
        """Delete a group and its offsets."""
        self._call(self._admin.delete_group, group_id)

    def group_offsets(
        self, group_id: str, partitions: Iterable[TopicPartition] | None = None
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        """Return a group's committed offsets for the given partitions, by default for all."""
        return self._call(self._admin.group_offsets, group_id, partitions)

    def alter_group_offsets(
        self, group_id: str, offsets: Mapping[TopicPartition, int | OffsetAndMetadata]
    ) -> None:
        """Set the committed offsets of an empty group, so that it resumes there."""
        self._call(self._admin.alter_group_offsets, group_id, offsets)

    def list_transactions(
        self, *, states: Iterable[str] = (), longer_than_ms: int = 0
    ) -> list[TransactionListing]:
        """Return the cluster's transactional ids, optionally filtered by state and age."""
        return self._call(
            self._admin.list_transactions, states=states, longer_than_ms=longer_than_ms
        )

    def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        """Return a transactional id with its transaction."""
        return self._call(self._admin.describe_transaction, transactional_id)

    def abort_transaction(self, transactional_id: str) -> None:
        """Abort the open transaction of a transactional id, and fence its producer."""
        self._call(self._admin.abort_transaction, transactional_id)

    def create_acls(self, acls: Sequence[Acl]) -> None:
        """Create ACL rules."""
        self._call(self._admin.create_acls, acls)

    def delete_acls(self, which: AclFilter) -> list[Acl]:
        """Delete the ACL rules that match the filters, and return them."""
        return self._call(self._admin.delete_acls, which)

    def list_acls(self, which: AclFilter | None = None) -> list[Acl]:
        """Return the matching ACL rules, by default all."""
        return self._call(self._admin.list_acls, which)

    def test_access(
        self,
        principal: str,
        operation: Operation,
        resource_type: ResourceType,
        name: str = "",
        *,
        host: str = EVERY,
    ) -> AccessVerdict:
        """Return whether a principal may do something, and which rule decides."""
        return self._call(
            self._admin.test_access, principal, operation, resource_type, name, host=host
        )

    def list_quotas(self) -> dict[QuotaEntity, dict[str, float]]:
        """Return all configured quotas."""
        return self._call(self._admin.list_quotas)

    def alter_quotas(self, entity: QuotaEntity, changes: Mapping[str, float | None]) -> None:
        """Set quotas; ``None`` removes one."""
        self._call(self._admin.alter_quotas, entity, changes)

    def list_users(self) -> dict[str, list[str]]:
        """Return the users that have passwords, each with its SCRAM mechanisms."""
        return self._call(self._admin.list_users)

    def set_password(self, user: str, password: str) -> None:
        """Set or replace a user's password."""
        self._call(self._admin.set_password, user, password)

    def delete_user(self, user: str) -> None:
        """Delete a user's password."""
        self._call(self._admin.delete_user, user)

    def delete_group_offsets(self, group_id: str, partitions: Iterable[TopicPartition]) -> None:
        """Delete committed offsets of a group."""
        self._call(self._admin.delete_group_offsets, group_id, partitions)

    def remove_group_members(self, group_id: str, instance_ids: Iterable[str]) -> None:
        """Remove static members by ``group_instance_id``, so that the group rebalances at once."""
        self._call(self._admin.remove_group_members, group_id, instance_ids)
