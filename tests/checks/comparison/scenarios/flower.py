"""Flower, in Chromium. Pictures of its pages stay in the scenario's directory."""

from contextlib import suppress
from urllib.request import urlopen

from playwright.sync_api import sync_playwright

from ottla.testing.broker_process import free_port
from tests.checks.browser.conftest import FLAGS, find_chromium
from tests.checks.comparison.stage import PATIENCE_S, inspect, send


def watching_and_revoking(stage):
    app, port = stage.app(), free_port()
    worker = stage.worker(app, "-E")
    options = ("--address=127.0.0.1", f"--port={port}", "--basic-auth=ann:secret")
    stage.celery(app, "flower", *options, "--inspect-timeout=3000")
    home = f"http://127.0.0.1:{port}"

    def is_up():
        with suppress(OSError), urlopen(f"{home}/healthcheck"):
            return True

    def show(path, text):
        """Load a page until it has a text."""

        def has_text():
            page.goto(f"{home}{path}", wait_until="networkidle")
            return text in page.inner_text("body")

        stage.until(has_text, f"{text!r} in {path}")
        page.screenshot(path=f"{path.strip('/').replace('/', '-')}.png")

    stage.until(is_up, "Flower")
    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=find_chromium(), args=FLAGS)
        page = browser.new_page(http_credentials={"username": "ann", "password": "secret"})
        page.set_default_timeout(PATIENCE_S * 1000)
        show("/workers", "Online")
        for task, label in (("note", "done"), ("fail", "failed"), ("hold", "running")):
            send(app, task, label, task_id=label)
            stage.until(lambda label=label: f"[{label}]" in worker.log.read_text(), label)
        send(app, "note", "unwanted", task_id="unwanted")
        show("/task/unwanted", "RECEIVED")
        page.click("#task-revoke")
        stage.until(lambda: inspect(app).revoked()["one@shop"], "the revocation")
        stage.release()
        show("/task/running", "SUCCESS")
        show("/tasks", "REVOKED")
        rows = page.locator("#tasks-table tbody tr").all_inner_texts()
        stage.see("tasks", sorted(row.split()[:3] for row in rows))
        show("/workers", "one@shop")
        name, status, _active, *counts = page.locator("#workers-table tbody td").all_inner_texts()
        stage.see("worker", [name, status, *counts[:3]])
        show("/worker/one@shop", "Max concurrency")
        stage.see("status of the broker page", page.goto(f"{home}/broker").status)
        page.screenshot(path="broker.png")
    stage.see("runs", stage.runs())
