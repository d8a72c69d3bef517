"""List and control jobs with both clients, and catch the errors that ottla.client exports."""

import asyncio

from harness import broker, raises, until

from ottla import client
from ottla.client import JobCounts, JobDescription, JobPage, NewTopic, OttlaError
from ottla.client.blocking import Admin, Consumer, Producer, Worker


def jobs(servers, admin, producer):
    admin.create_queue("jobs", partitions=1, configs={"share.delivery.count.limit": "1"})
    for text in ("cancelled", "bad", "good"):
        producer.send_and_wait("jobs", text, key="k")
    producer.send_and_wait("jobs", "later", delay=3600, schedule_id="later")
    page = admin.list_jobs("jobs", "waiting", limit=1)
    (job,) = page.jobs
    assert isinstance(page, JobPage) and isinstance(job, JobDescription)
    assert (job.id, job.state, job.key, job.value, job.headers) == ("jobs:0:0", "waiting", b"k", b"cancelled", ())
    assert (job.attempts, job.worker, job.error, job.call) == (0, "", "", None) and job.since_ms
    assert len(admin.list_jobs("jobs", "waiting", cursor=page.next_cursor, search="good").jobs) == 1
    until(lambda: admin.count_scheduled("jobs") == admin.describe_queue("jobs").scheduled == 1)
    assert admin.describe_job("jobs", "scheduled:later").due_ms > job.since_ms
    assert admin.cancel_jobs("jobs", [job.id]) == admin.run_jobs_now("jobs", ["scheduled:later"]) == 1
    done = set()

    def check(text):
        if text == "bad":
            raise KeyError(text)

    def work(text: str):
        check(text)
        done.add(text)

    with Worker("jobs", work, bootstrap_servers=servers, time_limit_ms=60_000, blocked_timeout_ms=60_000):
        until(lambda: done == {"good", "later"})
        (letter,) = until(lambda: admin.dead_letters("jobs"))
    assert "KeyError" in letter.error and "check" in letter.traceback and letter.is_resendable and isinstance(letter.source_log, str), letter
    until(lambda: sum(minute.finished for minute in admin.job_history("jobs")) == 2)
    history = admin.job_history("jobs")
    assert isinstance(history[0], JobCounts) and history[0].start_ms and sum(each.failed for each in history) == 1


async def purge(servers):
    async with client.Admin(servers) as admin, client.Producer(servers) as producer:
        await producer.send_and_wait("jobs", "unwanted")
        assert len((await admin.list_jobs("jobs", "waiting")).jobs) == await admin.purge_queue("jobs") == 1


def errors(servers, admin, producer):
    admin.create_topics([NewTopic("keyed", 1, 1, {"cleanup.policy": "compact"})])
    with raises(client.InvalidRecordError):
        producer.send_and_wait("keyed", b"no key")
    with raises(client.MessageTooLargeError):
        producer.send("keyed", b"x" * 2_000_000, key="k")
    with raises(client.InvalidConfigError):
        Producer(servers, acks=7)
    assert isinstance(client.InvalidTimestampError("too old").of_record(0), client.RefusedBatchError)
    for error in (client.AuthenticationError, client.GroupAuthorizationError, client.TopicAuthorizationError, client.OffsetOutOfRangeError):
        assert issubclass(error, OttlaError) and error.code and error.name and error.status
        assert not error.retriable and not error.refreshes_metadata


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
        jobs(ready["grpc"], admin, producer)
        asyncio.run(purge(ready["grpc"]))
        errors(ready["grpc"], admin, producer)
        with Consumer("jobs", bootstrap_servers=ready["grpc"], group_id="g", auto_offset_reset="earliest") as consumer:
            assert consumer.getone().value == b"cancelled"
            consumer.unsubscribe()
            until(lambda: not consumer.assignment())
        described = admin.describe_broker(0)
        assert 0 < described.free_share(described.log_directories[0]) <= 1 and described.machine.disk_reserved_bytes >= 0
    print("done")
