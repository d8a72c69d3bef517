"""``ottla connect load``, and ``add`` with ``--to``, check before they change anything."""

import os
import re

import pytest

from tests.support.commands import run_ottla
from tests.tools.connect.fake_worker import FakeWorker

SOURCE, DESTINATION = "postgres://ann@db/store", "postgres://ann@db/warehouse"


@pytest.fixture
def worker():
    with FakeWorker() as running:
        yield running


@pytest.fixture
def connect(worker, tmp_path):
    def run(*words, status=0):
        variables = {"OTTLA_CONNECT_WORKER": worker.url, "XDG_DATA_HOME": str(tmp_path)}
        environment = os.environ | variables | {"PGPASSWORD": "open sesame"}
        return run_ottla("connect", *words, status=status, env=environment).stderr

    return run


@pytest.mark.extended
def test_loader_of_a_connector_reads_its_tables_and_refers_to_a_stored_password(worker, connect):
    connect("add", "shop", "--from", SOURCE, "--to", DESTINATION)

    config = worker.configs["shop-load"]
    topics = ["shop.public.users", "shops.public.users", "connect-tables", "connect-status"]
    assert [each for each in topics if re.fullmatch(config["topics.regex"], each)] == topics[::2]
    assert config["database.password"].startswith("${directory:")


def test_source_is_not_added_if_the_destination_has_a_problem(worker, connect):
    worker.findings["check-loader"] = ["the destination is read-only"]

    assert "read-only" in connect("add", "shop", "--from", SOURCE, "--to", DESTINATION, status=1)
    assert worker.configs == {}


@pytest.mark.extended
def test_database_is_not_loaded_into_itself(worker, connect):
    assert "copied again" in connect("add", "shop", "--from", SOURCE, "--to", SOURCE, status=1)
    assert worker.configs == {}


@pytest.mark.extended
def test_loader_needs_a_connector_or_topics(connect):
    assert "--connector NAME or --topic" in connect("load", "x", "--to", DESTINATION, status=2)
