"""The erasures and copies of a cluster, in memory."""

import json
import time

from ottla.client.errors import NoBrokersAvailableError
from ottla.cluster.serving.erasures.selections import selections_of
from ottla.model.erasure_requests import ErasureRequest, TopicSelection
from ottla.model.erasures import Erasure, PartitionReach, TopicReach
from ottla.model.errors import TopicAuthorizationError
from ottla.model.external_copies import PendingErasures
from ottla.model.registry import Registry
from ottla.model.replacing import replace

SALT = b"0123456789abcdef"


class FakeCluster:
    def __init__(self):
        self.id, self.erasures, self.copies = "first", [], {}
        self.is_available, self.unreadable, self.epoch_ends = True, set(), {}

    def erase(self, name, topic_id, ends, is_compacted, *, key=None, where=None, **ranges):
        """``offsets`` is a range in partition 0."""
        key = key if key is None or isinstance(key, bytes) else json.dumps(key).encode()
        path, _, value = (where or "").partition("=")
        request = ErasureRequest(
            erasure_id=f"ticket-{len(self.erasures)}",
            topics=() if where else (name,),
            keys=key and (key,),
            selections=(TopicSelection(topic=name, path=path, values=(value,)),) if where else (),
        )
        selections = selections_of(request, SALT, Registry())
        offsets = ranges.pop("offsets", None)
        partitions = tuple(
            PartitionReach(partition=n, leader_epoch=0, start_offset=it.start, end_offset=it.stop)
            for n, it in enumerate([offsets] if offsets else map(range, ends))
        )
        topic = TopicReach(
            topic_id=topic_id,
            name=name,
            partitions=partitions,
            is_compacted=is_compacted,
            selection=selections.named[0][1] or selections.common,
        )
        self.erasures.append(
            Erasure(
                erasure_id=request.erasure_id,
                topics=(topic,),
                requested_at_ms=ranges.pop("requested_at_ms", time.time_ns() // 1_000_000),
                salt=SALT,
                covers_namesakes=not offsets,
                has_offsets=bool(offsets),
                **ranges,
            )
        )

    def holders(self):
        """Return the names of the copies that have yet to confirm an erasure."""
        return [
            copy.name
            for copy in self.copies.values()
            if any(map(copy.needs, self.erasures[copy.erasures_applied :]))
        ]

    def report(self, copy, *, cluster_id, first):
        if not self.is_available:
            raise NoBrokersAvailableError("no broker responds")
        if not self.unreadable.isdisjoint(copy.topics):
            raise TopicAuthorizationError("the user may not read the topic")
        if cluster_id != self.id:
            copy, first = replace(copy, erasures_applied=0), 0
        copy.check()
        assert copy.erasures_applied <= len(self.erasures)
        self.copies[copy.copy_id] = copy
        needed = tuple(filter(copy.needs, self.erasures[first:]))
        return PendingErasures(
            erasures=needed, end=len(self.erasures), has_more=False, cluster_id=self.id
        )

    def epoch_end(self, partition, epoch):
        return self.epoch_ends.get((*partition, epoch))

    def locate(self, brokers):
        pass

    def close(self):
        pass
