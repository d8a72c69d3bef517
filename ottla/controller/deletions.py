"""Records in the metadata log how far ``DeleteRecords`` has deleted.

The replicas store their log start offsets themselves, but may lose them or return with old files.
Each leader then deletes the records again, up to the partition's ``deleted_before``. An election
lowers that offset to the new leader's end, and an unclean one resets it, because the offsets may be
assigned to other records. For the same reason, a deletion counts only in its own leader epoch.
"""

from ottla.controller import records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.in_sync_sets import check_partition_count
from ottla.controller.requests import RecordDeletions
from ottla.controller.state import MetadataState
from ottla.model.ids import PartitionEpoch
from ottla.model.replacing import replace


def record_deletions(state: MetadataState, request: RecordDeletions) -> Decision[None]:
    """Raise ``deleted_before``; partitions that are gone or have another leader are skipped."""
    check_partition_count(len(request.deletions))
    image = state.image
    steps: list[Step] = []
    for (topic_id, number), deletion in {
        (each.topic_id, each.partition): each for each in request.deletions
    }.items():
        topic = image.topics.get(image.topic_names.get(topic_id, ""))
        if topic is None or not 0 <= number < len(topic.partitions):
            continue
        before = topic.partitions[number]
        if deletion.leader_epoch == before.leader_epoch and deletion.offset > before.deleted_before:
            after = replace(
                before,
                deleted_before=deletion.offset,
                partition_epoch=PartitionEpoch(before.partition_epoch + 1),
            )
            steps.append((records.partition_changed(topic_id, number, after),))
    return decided(state, None, *steps)
