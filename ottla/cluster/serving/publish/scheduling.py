"""Turns a request with a schedule into one for ``__scheduled_records``, whose leader checks it.

That leader counts the records of each producer id, and not requests. So a numbered request gets a
publisher of its own, named after its number and content: a repeat is recognised, and other records
with the same number are never mistaken for one. The records of any request have ids, so that the
forwarder's own retry at most replaces them.
"""

from collections.abc import Sequence
from hashlib import blake2b

from ottla.cluster.api.publish import Publication, RecordToPublish, Schedule
from ottla.common.record import schedule_headers
from ottla.common.record.builder import encode_fields
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import InvalidRecordError, InvalidRequestError
from ottla.model.topic_names import SCHEDULED_RECORDS


async def scheduling_request(
    publication: Publication, records: Sequence[RecordToPublish], *, random_bytes: bytes
) -> Publication:
    """Return what schedules or cancels the records; raises if the fields conflict."""
    schedule = publication.schedule
    assert schedule is not None
    _check(schedule, records)
    if schedule.cancels:
        target = [(schedule_headers.TOPIC, publication.topic.encode())]
        requests = [RecordToPublish(None, None, target)]
    else:
        requests = [_request(publication, schedule, record) for record in records]
    name = await _name_of(publication, requests) if publication.publisher else random_bytes.hex()
    return Publication(
        SCHEDULED_RECORDS,
        [
            RecordToPublish(schedule.id or f"{name}-{index}".encode(), each.value, each.headers)
            for index, each in enumerate(requests)
        ],
        publisher=publication.publisher and name,
        sequence=publication.sequence and 1,
        partition=0,
    )


def _check(schedule: Schedule, records: Sequence[RecordToPublish]) -> None:
    choices = schedule.delay_ms is not None, schedule.not_before_ms is not None, schedule.cancels
    if sum(choices) != 1:
        raise InvalidRequestError(
            "a schedule needs exactly one of delay_ms, not_before_ms and cancel"
        )
    if schedule.cancels and (records or not schedule.id):
        raise InvalidRequestError("to cancel a scheduled record, specify its id and no records")
    if schedule.id and len(records) > 1:
        raise InvalidRequestError(
            f"the request has {len(records)} records and one schedule id; send one record for an id"
        )
    for index, record in enumerate(records):
        if record.timestamp_ms is not None:
            raise InvalidRecordError(
                f"record {index} gets its timestamp when it is delivered; omit timestamp_ms"
            )


def _request(
    publication: Publication, schedule: Schedule, record: RecordToPublish
) -> RecordToPublish:
    numbers = {
        schedule_headers.DELAY: schedule.delay_ms,
        schedule_headers.NOT_BEFORE: schedule.not_before_ms,
        schedule_headers.PARTITION: publication.partition,
    }
    headers = [*record.headers, (schedule_headers.TOPIC, publication.topic.encode())]
    headers += [(name, b"%d" % number) for name, number in numbers.items() if number is not None]
    if record.key is not None:
        headers.append((schedule_headers.KEY, record.key))
    if record.value is None:
        headers.append((schedule_headers.TOMBSTONE, b"true"))
    return RecordToPublish(None, record.value, headers)


async def _name_of(publication: Publication, requests: Sequence[RecordToPublish]) -> str:
    assert publication.schedule is not None
    number = f"{publication.sequence}:{publication.publisher}".encode()
    digest = blake2b(encode_fields(number, publication.schedule.id), digest_size=16)
    for each in requests:
        digest.update(encode_fields(None, each.value, each.headers))
        await give_way()
    return digest.hexdigest()
