"""A real Django project enqueues tasks, and `manage.py ottla_worker` runs each at least once."""

import json
import re
import signal
import subprocess
import sys
import textwrap
from pathlib import Path
from uuid import uuid4

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.testing.broker_process import free_port
from tests.support.repository import ROOT
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

PAGE = ROOT / "docs" / "django.md"
ENVIRONMENT = {"DJANGO_SETTINGS_MODULE": "settings", "PYTHONPATH": str(Path(__file__).parent)}
PRELUDE = (
    "import django; django.setup(); from datetime import *; from django.utils import timezone\n"
    "from django_tasks_app import *\n"
)


class Project:
    def __init__(self, broker, directory):
        self.broker, self.directory = broker, directory
        self.prefix = f"{uuid4().hex[:8]}."
        self._queue = None
        self.configure()

    def configure(self, more="", queues=("default", "other"), **options):
        options = {"bootstrap_servers": self.broker.grpc, "queue_prefix": self.prefix, **options}
        entry = {"BACKEND": "ottla.django.OttlaBackend", "QUEUES": queues, "OPTIONS": options}
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}
        (self.directory / "settings.py").write_text(
            f"INSTALLED_APPS = ['ottla.django']\nTASKS = {{'default': {entry}}}\n"
            f"DATABASES = {{'default': {database}, 'second': {database}}}\n{more}"
        )

    def migrate(self):
        self.finish("-m", "django", "migrate", status=0)

    def queue(self):
        """Create the default queue with three attempts and no back-off."""
        self._queue = self._queue or self.broker.queue(f"{self.prefix}default")
        return self._queue

    def run(self, program, status=0):
        return self.finish("-c", PRELUDE + program, status=status)

    def finish(self, *arguments, status):
        with running(self.directory, *arguments, **ENVIRONMENT) as program:
            assert program.process.wait(60) == status, program.output.read_text()
        return program.output.read_text()

    def worker(self, *arguments):
        return running(self.directory, "-m", "django", "ottla_worker", *arguments, **ENVIRONMENT)

    def drain(self, queue):
        """Run a worker until the queue is empty. Return its output and the dead letters."""
        with self.worker() as worker:
            worker.wait_for("Running the tasks")
            letters = queue.wait()
            assert worker.end() == 0
        return worker.output.read_text(), letters


def framework():
    return "django.tasks" if pytest.importorskip("django").VERSION >= (6,) else "django_tasks"


@pytest.fixture
def project(ottla_shared_broker, tmp_path):
    pytest.importorskip("django")
    return Project(ottla_shared_broker, tmp_path)


def signals_of(output, name):
    return re.findall(rf"^signal {name} (.*)$", output, re.MULTILINE)


@pytest.mark.smoke
def test_manual_works_in_a_new_project(ottla_broker, tmp_path):
    text = PAGE.read_text().replace("127.0.0.1:7092", ottla_broker.grpc)
    text = text.replace("django.tasks", framework())
    settings, tasks, enqueuing, invoices = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    for arguments in (("startproject", "shop", "."), ("startapp", "accounts")):
        subprocess.run([sys.executable, "-m", "django", *arguments], cwd=tmp_path, check=True)
    with (tmp_path / "shop" / "settings.py").open("a") as file:
        file.write(settings)
    (tmp_path / "accounts" / "tasks.py").write_text(tasks)
    (tmp_path / "accounts" / "invoices.py").write_text(invoices)
    enqueuing += "from accounts.invoices import charge; from django.db.transaction import atomic\n"
    enqueuing += (
        "from django.core.management import call_command; call_command('migrate', 'ottla')\n"
    )
    enqueuing += "atomic(charge.enqueue)(5)"

    with running(tmp_path, "manage.py", "shell", "-c", enqueuing) as shell:
        assert shell.process.wait(60) == 0, shell.output.read_text()
    with running(tmp_path, "manage.py", "ottla_worker") as worker:
        for line in ("welcome ada@example.com", "welcome grace@example.com", "charged 5"):
            worker.wait_for(line)
        assert worker.end(signal.SIGINT) == 0

    assert "Traceback" not in worker.output.read_text()


def test_arguments_arrive_as_with_djangos_immediate_backend(project):
    backend = f"{framework()}.backends.immediate.ImmediateBackend"
    project.configure(f"TASKS['now'] = {{'BACKEND': {backend!r}}}")
    queue = project.queue()
    project.run(
        r"values = [2**70, 0.1, float('inf'), float('nan'), 'Zoë \udc80 \\udc80 \0', b'x', (1, ())]"
        "\nfor each in echo, echo.using(backend='now'): each.enqueue(*values, task={'id': None})"
    )

    output, _ = project.drain(queue)

    immediate, queued = re.findall(r"^echo .*", output, re.MULTILINE)
    assert queued == immediate


def test_failed_task_is_retried_and_signals_report_each_attempt(project):
    queue = project.queue()
    project.run("fail.enqueue(1)")

    output, letters = project.drain(queue)

    assert letters == []
    assert signals_of(output, "fail") == [
        *("READY 0", "RUNNING 1", "FAILED 1 LookupError", "RUNNING 2", "SUCCESSFUL 2")
    ]


def test_task_that_always_fails_is_a_dead_letter_that_can_be_resent(project):
    queue = project.queue()
    project.run("fail.enqueue(3)")

    _, (letter,) = project.drain(queue)
    with Admin(project.broker.grpc) as admin:
        admin.resend_dead_letters(queue.name)
    output, _ = project.drain(queue)

    assert "LookupError: attempt 3" in letter.cause
    assert signals_of(output, "fail").count("FAILED 3 LookupError") == 2


@pytest.mark.parametrize(
    ("method", "finished"),
    [("retry", ["READY 1", "READY 2", "FAILED 3 JobEnded"]), ("reject", ["FAILED 1 JobEnded"])],
)
def test_async_task_can_retry_and_reject_through_its_context(project, method, finished):
    queue = project.queue()
    project.run(f"decide.enqueue({method!r})")

    output, (letter,) = project.drain(queue)

    assert letter.cause == f"chose {method}"
    assert signals_of(output, "decide")[2::2] == finished


def test_async_task_can_enqueue_another(project):
    project.run("relay.using(queue_name='other').enqueue('relayed')")
    with project.worker() as worker:
        worker.wait_for('echo [["relayed"], {}]')
        assert worker.end() == 0


@pytest.mark.parametrize("settings", ["", "USE_TZ = False\nTIME_ZONE = 'Asia/Tokyo'"])
def test_task_does_not_run_before_run_after(project, settings):
    project.configure(settings)
    with project.worker() as worker:
        worker.wait_for("Running the tasks")
        project.run(
            "for seconds in (-9, 2):\n"
            "    punctual.using(run_after=timezone.now() + timedelta(seconds=seconds)).enqueue()"
        )
        worker.wait_for("signal punctual SUCCESSFUL", 2)

    assert (
        re.findall(r"^(early|punctual)$", worker.output.read_text(), re.MULTILINE)
        == ["punctual"] * 2
    )


def test_deferred_task_is_cancelled_by_its_id(project):
    project.run(
        "from ottla.client.blocking import Producer\n"
        f"producer = Producer({project.broker.grpc!r}); producer.start()\n"
        "later = echo.using(run_after=timezone.now() + timedelta(seconds=8))\n"
        f"producer.cancel_scheduled('{project.prefix}default', later.enqueue('cancelled').id)\n"
        "echo.using(run_after=later.run_after + timedelta(seconds=0.5)).enqueue('kept')"
    )
    with project.worker() as worker:
        worker.wait_for('"kept"')

    assert '"cancelled"' not in worker.output.read_text()


def test_worker_runs_only_the_named_queues_with_the_given_slots(project):
    project.run("echo.enqueue(); [hold.using(queue_name='other').enqueue() for _ in range(3)]")
    with project.worker("other", "--slots", "3") as worker:
        worker.wait_for("holding", 3)

    assert signals_of(worker.output.read_text(), "echo") == ["READY 0"]


def test_sigterm_lets_the_tasks_of_all_queues_finish(project):
    queue = project.queue()
    project.run("hold.enqueue(); hold.using(queue_name='other').enqueue()")
    with project.worker() as worker:
        worker.wait_for("holding", 2)
        worker.process.terminate()
        (project.directory / "finish").touch()
        assert worker.process.wait(30) == 0

    assert worker.output.read_text().count("held") == 2
    assert queue.describe().unfinished == 0


def test_task_of_a_killed_worker_runs_again(project):
    project.run("hold.enqueue()")
    with project.worker() as worker:
        worker.wait_for("holding")
    with project.worker() as worker:
        worker.wait_for("signal hold RUNNING 2")


def test_database_connection_is_closed_after_each_task(project):
    queue = project.queue()
    project.run("for each in (query, query_async) * 2: each.enqueue()")

    output, letters = project.drain(queue)

    assert (output.count("connected to the database"), letters) == (4, [])


def test_records_that_are_not_tasks_are_dead_letters_and_call_nothing(project):
    queue = project.queue()
    paths = ("django_tasks_app.plain", "django_tasks_app.removed", "django.__main__.x")
    calls = [json.dumps({"task": path, "id": "1", "args": [], "kwargs": {}}) for path in paths]
    with Producer(project.broker.grpc) as producer:
        for value in (*calls, None, b"\xff", b"[]", b'{"task": 1}', b"[" * 100_000):
            producer.send(queue.name, value)

    output, letters = project.drain(queue)

    plain, removed, main, *malformed = sorted(letters, key=lambda letter: letter.offset)
    assert (plain.attempts, removed.attempts, main.attempts) == (1, 3, 1)
    assert "is not a task" in plain.cause
    assert "ImportError" in removed.cause
    assert [each.cause.partition(":")[0] for each in malformed] == [
        "the record is not a Django task"
    ] * 5
    assert "plain was called" not in output


@pytest.mark.parametrize(
    ("program", "message"),
    [
        ("renamed.enqueue()", "django_tasks_app.plain is not a task"),
        ("@task\ndef here(): ...\nhere.enqueue()", "__main__.here is in a main program"),
        ("plain.__qualname__ = 'echo'; renamed.enqueue()", "cannot import this task as"),
        ("echo.enqueue(timezone.now())", "Unsupported type"),
        ("echo.enqueue('x' * 20_000_000)", "MessageTooLargeError"),
        ("echo.using(queue_name='a b')", "queue 'a b' cannot be used"),
        ("echo.using(priority=1)", "does not support setting priority"),
        ("echo.enqueue().refresh()", "NotImplementedError"),
        ("echo.using(run_after=timezone.now() + timedelta(400)).enqueue()", "366 days"),
    ],
)
def test_what_cannot_work_raises_in_the_caller(project, program, message):
    project.configure(queues=[])

    assert message in project.run(program, status=1).splitlines()[-1]


def run_transactions(project, program, status=0, **options):
    """The program can call `stored()`, which counts the tasks in the queue."""
    project.configure(**options)
    prelude = (
        "from django.core.management import call_command; call_command('migrate', verbosity=0)\n"
        "from ottla.django.models import OutboxTask; rows = OutboxTask.objects\n"
        "from django.db.transaction import *\nfrom ottla.client.blocking import Admin\n"
        f"def stored():\n  with Admin({project.broker.grpc!r}) as admin:\n"
        f"    return admin.describe_queue({project.queue().name!r}).waiting\n"
    )
    return project.run(prelude + textwrap.dedent(program), status)


ON_COMMIT = {
    "outside a transaction it is sent immediately": """
        assert echo.enqueue().enqueued_at and stored() == 1
    """,
    "it waits for the outermost block": """
        with atomic():
            with atomic():
                result = echo.enqueue()
            assert (stored(), result.status, result.enqueued_at) == (0, "READY", None)
        assert stored() == 1 and result.enqueued_at and not rows.exists()
    """,
    "a rollback drops it": """
        for is_rolled_back in True, False:
            with atomic():
                echo.enqueue()
                set_rollback(is_rolled_back)
        assert stored() == 1 and not rows.exists()
    """,
    "an inner rollback drops only its own": """
        with atomic():
            echo.enqueue()
            with atomic():
                dropped = echo.enqueue()
                set_rollback(True)
            echo.enqueue()
        assert (stored(), dropped.enqueued_at) == (2, None)
    """,
    "it waits for every database": """
        with atomic("second"):
            with atomic():
                echo.enqueue()
            assert stored() == 0
        assert stored() == 1
    """,
    "a rollback of any database drops it": """
        for alias in "default", "second":
            with atomic(), atomic("second"):
                echo.enqueue()
                set_rollback(True, alias)
        assert stored() == 0 and not rows.exists()
    """,
    "aenqueue waits too": """
        from asgiref.sync import async_to_sync
        with atomic():
            async_to_sync(echo.aenqueue)()
            assert stored() == 0
        assert stored() == 1
    """,
    "a callback of the commit can enqueue": """
        with atomic():
            on_commit(echo.enqueue)
        assert stored() == 1
    """,
}


@pytest.mark.parametrize("fact", ON_COMMIT)
def test_task_is_sent_on_commit(project, fact):
    run_transactions(project, ON_COMMIT[fact])


def test_missing_table_is_explained(project):
    output = project.run("from django.db.transaction import *\natomic(echo.enqueue)()", status=1)

    assert "run 'manage.py migrate --database default'" in output


def test_migrations_match_the_model(project):
    project.finish("-m", "django", "makemigrations", "--check", "--dry-run", "ottla", status=0)


def run_left_tasks(project, count=1):
    """Run a worker until some tasks have run, and return their sorted arguments."""
    project.configure()
    with project.worker() as worker:
        worker.wait_for("echo [[", count)
        assert worker.end() == 0
    return sorted(re.findall(r'^echo \[\["(.*)"\]', worker.output.read_text(), re.MULTILINE))


@pytest.mark.parametrize("block", ["", "with atomic(): "])
def test_task_of_a_manual_transaction_is_sent_only_if_that_commits(project, block):
    run_transactions(
        project,
        "set_autocommit(False); rows.update(error='')\n"  # SQLite begins at the first write
        f"{block}echo.enqueue('dropped')\nrollback()\n{block}echo.enqueue('kept')\ncommit()",
    )

    assert run_left_tasks(project) == ["kept"]


def commit_in_an_outage(project):
    unreachable = {"bootstrap_servers": f"127.0.0.1:{free_port()}", "connect_timeout_ms": 200}
    program = "with atomic(): echo.enqueue('a'); echo.enqueue('b')"
    return run_transactions(project, program, **unreachable)


def test_commit_in_an_outage_waits_once_and_a_worker_sends_its_tasks(project):
    assert commit_in_an_outage(project).count("waits in the table ottla_outbox") == 1

    assert run_left_tasks(project, 2) == ["a", "b"]
    run_transactions(project, "assert not rows.exists()")


def test_later_commit_sends_the_tasks_that_were_left(project):
    commit_in_an_outage(project)

    run_transactions(
        project,
        "rows.update(due_ms=0); atomic(echo.enqueue)(); assert (stored(), rows.count()) == (3, 0)",
    )


def test_task_survives_a_crash_between_the_commit_and_sending(project):
    program = "with atomic(): on_commit(lambda: os._exit(9)); echo.enqueue('kept')"
    run_transactions(project, program, status=9)

    assert run_left_tasks(project) == ["kept"]


CRASH_AFTER_SENDING = """
    signals.task_enqueued.connect(crashes := lambda **_: os._exit(9))
    atomic(echo.enqueue)('once')
"""


def test_task_that_a_crash_has_queued_twice_runs_once(project):
    run_transactions(project, CRASH_AFTER_SENDING, status=9)
    run_transactions(
        project, "rows.update(due_ms=0); atomic(echo.enqueue)('other'); assert stored() == 3"
    )

    output, letters = project.drain(project.queue())

    assert (output.count('echo [["once"]'), letters) == (1, [])
    run_transactions(project, "assert rows.get().value is None")


def test_task_that_has_started_after_a_crash_is_not_sent_again(project):
    run_transactions(project, CRASH_AFTER_SENDING, status=9)

    assert run_left_tasks(project) == ["once"]
    run_transactions(project, "assert not rows.exists()")


def test_forked_web_server_processes_enqueue(project):
    queue = project.queue()
    project.run(
        "import os\necho.enqueue()\npid = os.fork()\necho.enqueue()\n"
        "assert not pid or os.waitpid(pid, 0)[1] == 0"
    )

    assert queue.describe().waiting == 3


@pytest.mark.parametrize(
    ("options", "arguments", "message"),
    [
        ({"SLOTS": 2}, [], "did you mean 'slots'?"),
        ({"group_id": "g"}, [], "'group_id' is not an option"),
        ({"store_results": "no"}, [], "specify True or False"),
        ({"acks": 7}, [], "ottla.E001"),
        ({"queue_prefix": "a:"}, [], "invalid character"),
        ({}, ["--slots", "0"], "slots is 0"),
        ({}, ["emails"], "specify one of: default, other"),
        ({}, ["--backend", "x"], "TASKS has no entry 'x'"),
        ({"connect_timeout_ms": 200, "bootstrap_servers": None}, [], "CommandError: no broker"),
    ],
)
def test_worker_explains_why_it_cannot_start(project, options, arguments, message):
    if "bootstrap_servers" in options:
        options = {**options, "bootstrap_servers": f"127.0.0.1:{free_port()}"}
    project.configure(**options)

    output = project.finish("-m", "django", "ottla_worker", *arguments, status=1)

    assert message in output
    assert "Traceback" not in output


def test_result_is_ready_then_running_then_successful(project):
    project.configure(store_results=True)
    project.run(
        "result = hold.enqueue(); Path('id').write_text(result.id)\n"
        "assert hold.get_backend().supports_get_result and hold.get_result(result.id) == result"
    )
    with project.worker() as worker:
        worker.wait_for("holding")
        project.run(
            "result = asyncio.run(hold.aget_result(Path('id').read_text()))\n"
            "assert (result.status, result.finished_at) == ('RUNNING', None)\n"
            "Path('finish').touch()\n"
            "while not result.is_finished: result.refresh()\n"
            "assert (result.return_value, result.attempts) == (None, 1)\n"
            "assert result.enqueued_at < result.started_at < result.finished_at"
        )


def test_result_has_the_errors_of_all_attempts_and_fails_only_with_the_last(project):
    project.configure(store_results=True)
    queue = project.queue()
    project.run(
        "results = [text.enqueue(2, 1), text.enqueue(2, 3), text.enqueue(17_000_000, 0), "
        "fail.enqueue(0), decide.enqueue('reject'), decide.enqueue('retry')]\n"
        "Path('ids').write_text(' '.join(each.id for each in results))"
    )
    project.drain(queue)

    output = project.run(
        "for it in map(text.get_backend().get_result, Path('ids').read_text().split()):\n"
        "    names = [each.exception_class.__name__ for each in it.errors]\n"
        "    show('result', it.status, it.attempts, it._return_value, *names)"
    )

    assert re.findall(r"^result (.*)", output, re.MULTILINE) == [
        "SUCCESSFUL 2 ['xx', 'RUNNING'] LookupError",
        "FAILED 3 None LookupError LookupError LookupError",
        "FAILED 1 None MessageTooLargeError",
        "FAILED 1 None TypeError",
        "FAILED 1 None JobEnded",
        "FAILED 3 None JobEnded",
    ]


def enqueue(project, call):
    project.run(f"Path('id').write_text({call}.id)")


def wait_for_result(project, status):
    """Return the classes of the result's errors, and the last line of the last one."""
    output = project.run(
        "result = echo.get_backend().get_result(Path('id').read_text())\n"
        f"while result.status != {status!r}: time.sleep(0.05); result.refresh()\n"
        "assert result.is_finished == bool(result.finished_at)\n"
        "assert not result.finished_at or result.enqueued_at < result.finished_at\n"
        "names = [each.exception_class.__name__ for each in result.errors]\n"
        "show('errors', json.dumps([names, names and result.errors[-1].traceback]))"
    )
    names, traceback = json.loads(re.findall(r"^errors (.*)", output, re.MULTILINE)[-1])
    return names, traceback and traceback.splitlines()[-1]


@pytest.mark.parametrize("settings", ["", "USE_TZ = False\nTIME_ZONE = 'Asia/Tokyo'"])
@pytest.mark.parametrize("options", ["", "run_after=timezone.now() + timedelta(1)"])
def test_purged_task_fails_without_a_worker(project, options, settings):
    project.configure(settings, store_results=True)
    queue = project.queue()
    enqueue(project, f"echo.using({options}).enqueue()")

    with Admin(project.broker.grpc) as admin:
        admin.purge_queue(queue.name)

    assert wait_for_result(project, "FAILED") == (
        ["CancelledError"],
        f"concurrent.futures.CancelledError: queue {queue.name} was purged",
    )


def test_task_that_kills_its_worker_in_the_last_attempt_fails(project):
    project.configure(store_results=True)
    project.broker.queue(f"{project.prefix}default", share_delivery_count_limit="1")
    enqueue(project, "crash.enqueue()")
    project.finish("-m", "django", "ottla_worker", status=9)

    with project.worker():
        names, line = wait_for_result(project, "FAILED")

    assert names == ["JobEnded"]
    assert "dead letter" in line


def test_resent_task_runs_again_and_replaces_its_failure(project):
    project.configure(store_results=True)
    queue = project.queue()
    enqueue(project, "hold_if_mended.enqueue()")
    with project.worker(), Admin(project.broker.grpc) as admin:
        queue.wait()
        (project.directory / "mended").touch()
        admin.resend_dead_letters(queue.name)
        wait_for_result(project, "RUNNING")
        (project.directory / "finish").touch()

        assert wait_for_result(project, "SUCCESSFUL")[0] == ["JobEnded"]


def test_task_that_is_rejected_after_the_commit_runs_when_the_cause_is_fixed(project):
    project.configure(store_results=True)
    queue = project.broker.queue(f"{project.prefix}default", max_message_bytes="1000")
    project.migrate()
    outbox = "from ottla.django.models import OutboxTask; rows = OutboxTask.objects\n"

    project.run(
        f"{outbox}from django.db.transaction import atomic\n"
        "with atomic(): Path('id').write_text(echo.enqueue('x' * 2000).id)\n"
        "assert 'max.message.bytes' in rows.get().error; rows.update(due_ms=0)"
    )
    with Admin(project.broker.grpc) as admin:
        larger = ConfigChange("max.message.bytes", "9000")
        admin.alter_configs({ConfigResource.topic(queue.name): [larger]})

    with project.worker():
        assert wait_for_result(project, "SUCCESSFUL")[0] == []


def test_task_waits_for_unavailable_results_beyond_its_time_limit(project):
    limits = {"time_limit_ms": 1000, "request_timeout_ms": 500, "delivery_timeout_ms": 1000}
    project.configure(store_results=True, **limits)
    project.queue()
    enqueue(project, "echo.enqueue()")
    states = ConfigResource.topic(f"{project.prefix}django---states")
    with Admin(project.broker.grpc) as admin:
        admin.alter_configs({states: [ConfigChange("max.topic.bytes", "1")]})
        with project.worker() as worker:
            worker.wait_for("waits until its result can be stored", 2)
            admin.alter_configs({states: [ConfigChange("max.topic.bytes", "-1")]})

            assert wait_for_result(project, "SUCCESSFUL")[0] == []
    assert signals_of(worker.output.read_text(), "echo")[-1] == "SUCCESSFUL 1"


def test_reader_does_not_change_the_retention_of_results(project):
    project.configure(store_results=True)
    enqueue(project, "echo.enqueue()")
    project.configure(store_results=True, result_expires=None)

    wait_for_result(project, "READY")

    states = ConfigResource.topic(f"{project.prefix}django---states")
    with Admin(project.broker.grpc) as admin:
        (entry,) = admin.describe_configs([states], keys=["retention.ms"])[states]
    assert int(entry.value) > 0


def test_unknown_and_expired_results_do_not_exist(project):
    project.configure(store_results=True, result_expires=0.000_1)

    output = project.run(
        r"for each in echo.enqueue().id, 'other', '', 'x' * 9999, '\udc80', 7:"
        "\n    try: echo.get_result(each)\n    except Exception as error: show(type(error))"
    )

    assert output.count("TaskResultDoesNotExist") == 6


@pytest.mark.parametrize("option", ["store_results", "result_expires"])
def test_check_reports_an_invalid_option_for_results(project, option):
    project.configure(**{option: "1"})

    assert f"{option} is '1'; specify" in project.finish("-m", "django", "check", status=1)
