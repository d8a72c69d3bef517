"""The workers and web applications that the pages show run a job, and end on SIGTERM."""

import re
import signal
from contextlib import suppress
from urllib.error import URLError
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from ottla.testing.broker_process import free_port
from tests.support.polling import wait_until
from tests.support.repository import ROOT
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow]

DOCS = ROOT / "docs"
WELCOME = "welcome ada@example.com"
DJANGO_SETTINGS = """
INSTALLED_APPS = ["accounts"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
"""


def programs(text, broker):
    found = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    return [each.replace("127.0.0.1:7092", broker.grpc) for each in found]


def run(directory, program, **environment):
    with running(directory, "-c", program, **environment) as sender:
        assert sender.process.wait(45) == 0, sender.output.read_text()


@pytest.fixture
def project(ottla_broker, tmp_path):
    """The files of two pages, each under the name in its first line."""
    text = "".join((DOCS / page).read_text() for page in ("frameworks.md", "celery.md"))
    for program in programs(text, ottla_broker):
        path = tmp_path / re.match(r"# ([\w/]+\.py)", program)[1]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(program)
    return tmp_path


def test_workers_of_the_manual_run_a_job_that_was_sent_before(ottla_broker, tmp_path):
    text = (DOCS / "queues.md").read_text().partition("## Retries and dead letters")[0]
    sender, *workers = programs(text, ottla_broker)
    assert len(workers) == 2
    for count, program in enumerate(workers, 1):
        run(tmp_path, sender)
        with running(tmp_path, "-c", program) as worker:
            worker.wait_for("sending to ada@example.com", count)
            assert worker.end() == 0


def test_fastapi(project):
    pytest.importorskip("fastapi")
    port = free_port()
    request = Request(
        f"http://127.0.0.1:{port}/signups",
        b'{"email": "ada@example.com"}',
        {"Content-Type": "application/json"},
    )

    def post():
        with suppress(URLError), build_opener(ProxyHandler({})).open(request) as response:
            return response.status

    with running(project, "-m", "uvicorn", "api:app", "--port", str(port)) as server:
        assert wait_until(post, server.output.read_text) == 202
        server.wait_for(WELCOME)
        assert server.end() in {0, -signal.SIGTERM}  # uvicorn raises the signal again

    assert "Application shutdown complete" in server.output.read_text()


def test_flask(project):
    pytest.importorskip("flask")
    post = "shop.app.test_client().post('/signups', json={'email': 'ada@example.com'})"
    run(project, f"import shop; assert {post}.status_code == 202")
    with running(project, "-m", "flask", "--app", "shop", "work") as worker:
        worker.wait_for(WELCOME)
        assert worker.end() == 0


def test_django(project):
    pytest.importorskip("django")
    (project / "settings.py").write_text(DJANGO_SETTINGS)
    run(
        project,
        "import django; django.setup(); from django.test import RequestFactory; "
        "from accounts.views import sign_up; "
        "sign_up(RequestFactory().post('/', {'email': 'ada@example.com'}))",
        DJANGO_SETTINGS_MODULE="settings",
    )
    with running(project, "-m", "django", "work", DJANGO_SETTINGS_MODULE="settings") as worker:
        worker.wait_for(WELCOME)
        assert worker.end() == 0


def test_celery(project):
    with running(project, "-m", "celery", "-A", "tasks", "worker", "-c", "1") as worker:
        with running(project, "tasks.py") as sender:
            assert sender.process.wait(45) == 0, sender.output.read_text()
        assert worker.end() == 0

    assert re.findall(r"^\d+$", worker.output.read_text(), re.MULTILINE) == ["3", "10"]
