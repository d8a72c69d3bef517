"""However a task's job ends, its result is final, and so is everything that waited for it."""

from uuid import uuid4

import pytest
from celery import chord, exceptions, group
from celery.app.trace import build_tracer

from ottla.celery._internal.ends import watch_for
from ottla.celery._internal.worker_hooks import _task_starts
from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.client.end_watch import ATTEMPTS_MAX, EndWatch
from ottla.client.result_records import ResultAddress
from ottla.client.result_sweep import sweep
from tests.celery.celery_site import Site
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]


class KilledError(BaseException):
    pass


class Shop(Site):
    """An application whose worker is the test itself."""

    def __init__(self, address, directory, admin):
        super().__init__(address, directory)
        self.admin, self.errors, self.kills = admin, [], 0
        self.app.conf.result_backend = f"ottla://{address}/{self.queue}"
        admin.create_queue(self.queue, partitions=1)

        @self.app.task(name="step", shared=False)
        def step(*_, fails=False):
            return 1 / (not fails)

        @self.app.task(name="on_error", shared=False)
        def on_error(request, *_):
            if self.kills:
                self.kills -= 1
                raise KilledError
            self.errors.append(request.id)

        self.step, self.on_error = step, on_error.s()
        self.connection = self.app.connection()
        self.watch = watch_for(self.app, self.connection, lambda: [self.queue], claim_s=0)

    def __exit__(self, *_):
        self.watch.stop()
        self.connection.close()
        super().__exit__()

    def take(self):
        return wait_until(lambda: self.connection.default_channel.basic_get(self.queue))

    def run(self, message):
        args, kwargs, workflow = message.decode()
        request = {**message.headers, **workflow, "delivery_info": {}}
        build_tracer("step", self.step, app=self.app)(request["id"], args, kwargs, request)

    def reject(self, message):
        before = self.admin.describe_queue(self.queue).dead
        message.reject()
        wait_until(lambda: self.admin.describe_queue(self.queue).dead > before)

    def handle_ends(self):
        while self.watch.handle_letters() | self.watch.handle_reports():
            pass

    def state(self, result):
        return self.app.AsyncResult(result.id).state


@pytest.fixture
def shop(ottla_shared_broker, tmp_path):
    address = ottla_shared_broker.grpc
    with Admin(address) as admin, Shop(address, tmp_path, admin) as shop:
        yield shop


def ottla(shop, *words):
    run_ottla(*words, "--bootstrap", shop.address)


WAYS = {
    "cancel": lambda it: it.admin.cancel_jobs(it.queue, [f"{it.queue}:0:0"]),
    "purge": lambda it: it.admin.purge_queue(it.queue),
    "celery purge": lambda it: it.app.control.purge(),
    "reset": lambda it: it.admin.reset_queue(it.queue, {TopicPartition(it.queue, 0): 1}),
    "delete": lambda it: it.admin.delete_queue(it.queue),
    "topic empty": lambda it: ottla(it, "topic", "empty", it.queue, "--yes"),
    "topic delete": lambda it: ottla(it, "topic", "delete", it.queue, "--yes"),
}


@pytest.mark.extended
@pytest.mark.parametrize(
    "way", [it if it == "purge" else pytest.param(it, marks=pytest.mark.slow) for it in WAYS]
)
def test_removed_task_is_revoked_without_a_worker(shop, way):
    result = shop.step.delay()
    WAYS[way](shop)

    with pytest.raises(exceptions.TaskRevokedError, match=shop.queue):
        result.get(0)


@pytest.mark.slow
@pytest.mark.parametrize("countdown", [30, 3600])
@pytest.mark.parametrize("way", ["cancel", "purge", "delete"])
def test_removed_scheduled_task_is_revoked(shop, way, countdown):
    result = shop.step.apply_async(countdown=countdown)
    if way == "cancel":
        assert shop.admin.cancel_jobs(shop.queue, [f"scheduled:{result.id}"]) == 1
    else:
        WAYS[way](shop)

    assert result.state == "REVOKED"


@pytest.mark.slow
def test_running_task_is_revoked_neither_by_cancel_nor_by_purge(shop):
    results = [shop.step.delay() for _ in range(3)]
    shop.take()

    assert WAYS["cancel"](shop) == 0
    assert WAYS["purge"](shop) == 2
    assert list(map(shop.state, results)) == ["PENDING", "REVOKED", "REVOKED"]


@pytest.mark.slow
def test_purge_revokes_more_tasks_than_one_request_names(shop):
    whole = group(shop.step.s() for _ in range(1100))()

    assert WAYS["purge"](shop) == 1100
    assert {type(each) for each in whole.get(0, propagate=False)} == {exceptions.TaskRevokedError}


def test_cancelled_step_of_a_queue_without_workers_fails_its_chain_and_its_chord(shop):
    other = f"other-{uuid4().hex}"
    member = shop.step.s().set(queue=other) | shop.step.s()
    result = chord([member], app=shop.app)(shop.step.s().on_error(shop.on_error))
    shop.admin.purge_queue(other)
    shop.handle_ends()

    assert shop.state(result.parent.results[0]) == "REVOKED"
    assert (shop.state(result), shop.errors) == ("FAILURE", [result.id])


@pytest.mark.slow
def test_job_of_another_queue_cannot_have_its_own_signatures_run(shop):
    other = f"other-{uuid4().hex}"
    shop.app.backend.set_chord_size("group", 1)
    body = shop.step.s().on_error(shop.on_error)
    shop.step.apply_async(queue=other, group_id="group", chord=body, link_error=shop.on_error)
    shop.admin.purge_queue(other)
    shop.handle_ends()

    assert shop.errors == []


@pytest.mark.parametrize(
    ("topic", "key"), [("orders", "id"), ("a---states", "ottla.ends"), ("a---states", "x" * 5000)]
)
def test_address_cannot_point_to_anything_but_a_result(topic, key):
    assert ResultAddress.of([ResultAddress(topic, key, None, has_followers=False).header()]) is None


@pytest.mark.slow
def test_cancelling_succeeds_although_the_result_cannot_be_ended(shop):
    shop.admin.create_queue(wrong := f"{shop.queue}---states")  # it has no key index
    with Producer(shop.address) as producer:
        header = ResultAddress(wrong, "id", None, has_followers=False).header()
        producer.send(shop.queue, b"job", headers=[header])

    assert WAYS["purge"](shop) == 1


def test_dead_letter_fails_its_task_and_its_chord_once(shop):
    member = shop.step.s().on_error(shop.on_error)
    result = chord([member], app=shop.app)(shop.step.s().on_error(shop.on_error))
    shop.reject(shop.take())
    shop.handle_ends()
    sweep(shop.app.backend.store, grace_s=-1)
    shop.handle_ends()

    with pytest.raises(exceptions.TaskError, match="dead letter after attempt 1: Celery rejected"):
        result.parent.get(0)
    assert shop.errors == [result.id, result.parent.results[0].id]


@pytest.mark.slow
@pytest.mark.parametrize("ignore_result", [False, True])
def test_failure_that_the_worker_has_reported_is_not_reported_again(shop, ignore_result):
    options = {"link_error": shop.on_error, "ignore_result": ignore_result}
    result = shop.step.apply_async((), {"fails": True}, **options)
    shop.run(message := shop.take())
    shop.reject(message)
    shop.handle_ends()

    assert shop.errors == [result.id]


@pytest.mark.slow
@pytest.mark.parametrize("is_handled", [False, True])
def test_discarded_letter_fails_its_task_once(shop, is_handled):
    result = shop.step.apply_async(link_error=shop.on_error)
    shop.reject(shop.take())
    if is_handled:
        shop.handle_ends()
    shop.admin.discard_dead_letters(shop.queue)

    assert shop.state(result) == "FAILURE"
    assert shop.watch.handle_reports() != is_handled
    assert shop.errors == [result.id]


@pytest.mark.slow
def test_resent_letter_replaces_its_failure_and_continues_its_chain(shop):
    result = (shop.step.s() | shop.step.s())()
    shop.reject(shop.take())
    shop.handle_ends()
    assert shop.state(result) == "FAILURE"

    shop.admin.resend_dead_letters(shop.queue)
    for _ in range(2):
        shop.run(shop.take())
    assert result.get(0) == 1


@pytest.mark.slow
def test_run_that_begins_after_a_failure_replaces_it_with_its_progress(shop):
    @shop.app.task(name="report", bind=True, shared=False)
    def report(self, seen):
        _task_starts(self)
        self.update_state(state="PROGRESS")
        seen.append(self.backend.get_state("id"))
        self.backend.mark_as_revoked("id")
        self.update_state(state="PROGRESS")
        seen.append(self.backend.get_state("id"))

    shop.app.backend.mark_as_failure("id", KeyError())
    build_tracer("report", report, app=shop.app)("id", [seen := []], {}, {"id": "id"})

    assert seen == ["PROGRESS", "REVOKED"]


@pytest.mark.slow
def test_end_is_taken_over_from_a_killed_worker_unless_it_kills_each_one(shop):
    results = [shop.step.apply_async(link_error=shop.on_error) for _ in range(2)]
    for _ in results:
        shop.reject(shop.take())
    shop.kills = ATTEMPTS_MAX
    for _ in range(ATTEMPTS_MAX):
        with pytest.raises(KilledError):
            shop.handle_ends()
    shop.handle_ends()

    assert shop.errors == [results[1].id]
    assert list(map(shop.state, results)) == ["FAILURE"] * 2


def test_dead_letter_gets_its_result_although_every_attempt_to_handle_it_fails(shop):
    def kill(_end):
        raise KilledError

    result, options = shop.step.delay(), {"bootstrap_servers": shop.address}
    shop.reject(shop.take())
    shop.watch = EndWatch(shop.app.backend.store, options, lambda: [shop.queue], kill, claim_s=0)
    for _ in range(ATTEMPTS_MAX):
        with pytest.raises(KilledError):
            shop.handle_ends()
    assert shop.state(result) == "PENDING"
    shop.handle_ends()

    with pytest.raises(exceptions.TaskError, match="dead letter after attempt 1"):
        result.get(0)


SHAPES = {
    "chain that ends with a group": lambda bad, step: bad | group(step(), step()),
    "chain that ends with a chord": lambda bad, step: bad | chord([step(), step()], step()),
    "chord": lambda bad, step: chord([bad], step()),
    "chord with a chain as its body": lambda bad, step: chord([bad], step() | step()),
}


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_failure_inside_a_nested_member_fails_the_outer_chord(shop, shape):
    member = SHAPES[shape](shop.step.s(fails=True), shop.step.s)
    result = chord([member, shop.step.s()], app=shop.app)(shop.step.s().on_error(shop.on_error))
    for _ in range(2):
        shop.run(shop.take())

    assert shop.state(result) == "FAILURE"
    assert shop.errors.count(result.id) == 1


@pytest.mark.slow
@pytest.mark.parametrize("depth", [2, 3, 4])
def test_error_callback_of_nested_chords_runs_once(shop, depth):
    nested = chord([shop.step.s(fails=True)], shop.step.s().on_error(shop.on_error))
    for _ in range(depth - 1):
        nested = chord([nested, shop.step.s()], shop.step.s().on_error(shop.on_error), app=shop.app)
    result = nested()
    for _ in range(depth):
        shop.run(shop.take())

    assert (shop.state(result), len(shop.errors)) == ("FAILURE", 1)


@pytest.mark.slow
def test_error_callback_that_an_inner_chord_called_is_not_repeated_by_an_outer_group(shop):
    inner = chord([shop.step.s(fails=True)], shop.step.s().on_error(shop.on_error))
    outer = chord([inner, shop.step.s()], group(shop.step.s(), shop.step.s()), app=shop.app)
    outer.body.link_error(shop.on_error)
    result = outer()
    for _ in range(2):
        shop.run(shop.take())

    assert ([shop.state(each) for each in result], len(shop.errors)) == (["FAILURE"] * 2, 1)


@pytest.mark.slow
def test_error_callback_that_an_inner_group_called_is_not_repeated_by_an_outer_chord(shop):
    inner = chord([shop.step.s(fails=True)], group([shop.step.s().on_error(shop.on_error)]))
    result = chord([inner, shop.step.s()], app=shop.app)(shop.step.s().on_error(shop.on_error))
    for _ in range(2):
        shop.run(shop.take())

    assert (shop.state(result), len(shop.errors)) == ("FAILURE", 1)
