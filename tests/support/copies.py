"""Writes a copy as a mirror does, to a cluster of one broker."""

import grpc

from ottla.client import NewTopic
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import contiguous
from ottla.tools.backup.batches import runs
from ottla.v1.backups_pb2 import MirrorReport, RestoreBatchesRequest
from ottla.v1.backups_pb2_grpc import BackupsStub

SOURCE = "kafka://old:9092"


def record_at(offset, value, *, key=b"key", timestamp_ms):
    builder = BatchBuilder()
    builder.append(key=key, value=value, timestamp_ms=timestamp_ms)
    batch = RecordBatch.at(builder.build())
    return with_header(replace(batch.header, base_offset=offset), batch.records)


class HandCopy:
    """A new copy with one partition."""

    def __init__(self, admin, address, name, configs=()):
        configs = {"mirror.source": SOURCE, **dict(configs)}
        (self._topic,) = admin.create_topics([NewTopic(name, 1, configs=configs)])
        self._address, self.name = address, name

    def report(self, source_end, problem="", run=()):
        """Send one request, and return the end of the copy."""
        request = RestoreBatchesRequest(
            topic=self.name,
            topic_id=self._topic.topic_id.bytes,
            batches=b"".join(each.view for each in run),
            mirror=MirrorReport(source_end_offset=source_end, problem=problem),
        )
        with grpc.insecure_channel(self._address, [("grpc.enable_http_proxy", 0)]) as channel:
            return BackupsStub(channel).RestoreBatches(request, timeout=30).end_offset

    def extend(self, batches, end):
        """Append the batches, and gaps for the other offsets before ``end``."""
        for run in runs(contiguous(batches, range(self.report(end), end))):
            self.report(end, run=run)
