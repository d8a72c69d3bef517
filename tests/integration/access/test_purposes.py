"""Each purpose works with only its rights, and the manual lists exactly those.

Stream applications, Celery, connectors, loaders and erasures run with theirs in
``tests/checks/company``.
"""

import asyncio
import re
import subprocess
import sys
from pathlib import Path

import pytest

from ottla.cli.access.commands import acl
from ottla.client import Admin, Consumer, NewTopic, Producer, Worker
from ottla.model.acls import word
from ottla.model.errors import ClusterAuthorizationError
from ottla.model.purposes import NAME, PURPOSES, rules_for, rules_to_revoke
from ottla.model.queues import DEAD_LETTER_DEFAULTS
from tests.docs.test_tutorial import BROKERS, steps
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.access.test_unmatchable import run
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.asyncio(loop_scope="module")]

LOGIN = {"username": USER, "password": PASSWORD}
ANN = f"User:{USER}"


async def grant(broker, options, user=USER):
    result = await run(broker, acl, f"grant {user} {options}")
    assert result.exit_code == 0, result.output
    return result.stdout


async def grant_only(broker, options):
    await broker.set_rules()
    return await grant(broker, options)


async def command(broker, *words):
    environment = {"OTTLA_USER": USER, "OTTLA_PASSWORD": PASSWORD}
    line = [Path(sys.executable).with_name("ottla"), *words, "--bootstrap", broker.address]
    ended = await asyncio.to_thread(
        subprocess.run, line, env=environment, capture_output=True, text=True, check=False
    )
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


async def test_producer_and_consumer_in_a_group_work(broker):
    await grant_only(broker, "--produce sales --consume sales --group accounts")

    async with Producer(broker.address, **LOGIN) as producer:
        await producer.send_and_wait("sales", b"sold")
    async with Consumer(
        "sales", bootstrap_servers=broker.address, group_id="accounts", **LOGIN
    ) as it:
        record = await anext(it)
        await it.commit()

    assert record.value == b"sold"


async def test_celery_completes_a_queue_whose_creation_another_process_has_begun(broker):
    await broker.admin.create_topics([NewTopic("dlq.bills", configs=DEAD_LETTER_DEFAULTS)])
    await grant_only(broker, "--celery bills")

    async with Admin(broker.address, **LOGIN) as admin:
        assert await admin.create_queue("bills")


async def test_job_is_scheduled_and_worked_on(broker):
    await broker.admin.create_queue("mail", partitions=1)
    await grant_only(broker, "--schedule mail --work mail")
    done = asyncio.Queue()

    async def send(job: bytes):
        done.put_nowait(job)

    async with Producer(broker.address, **LOGIN) as producer:
        await producer.send("mail", b"hello", delay=0.001)
    running = asyncio.create_task(
        Worker("mail", send, bootstrap_servers=broker.address, **LOGIN).run()
    )
    try:
        assert await done.get() == b"hello"
    finally:
        running.cancel()
        await asyncio.wait([running])


async def test_second_grant_adds_nothing_and_says_so(broker):
    await grant_only(broker, "--consume shop.*")

    again = await grant(broker, "--consume shop.*")

    assert again == "exists: User:ann may read every topic with the prefix 'shop.'\n"


async def test_name_that_cannot_match_grants_nothing(broker):
    await broker.set_rules()

    result = await run(broker, acl, "grant ann --consume good --produce a*b")

    assert "nothing was granted" in result.stderr
    assert not await broker.admin.list_acls()


@pytest.mark.parametrize("purpose", PURPOSES)
async def test_revoking_removes_what_granting_has_added(broker, purpose):
    options = f"--{purpose} shop" if NAME in PURPOSES[purpose].action else f"--{purpose}"
    await grant_only(broker, options)

    result = await run(broker, acl, f"revoke ann {options}")

    assert (result.exit_code, await broker.admin.list_acls()) == (0, [])


async def test_revoking_keeps_the_shared_rule_that_another_purpose_needs():
    held = rules_for(ANN, {"schedule": ["a", "b"]})

    (revoked,) = rules_to_revoke(ANN, {"schedule": ["a"]}, held)

    assert revoked.name == "a"


async def test_reader_who_produces_is_told_to_get_write_on_the_topic(broker):
    await grant_only(broker, "--consume orders")

    with pytest.raises(ClusterAuthorizationError, match=r"may not write to any topic.*--produce"):
        async with Producer(broker.address, **LOGIN) as producer:
            await producer.send_and_wait("orders", b"x")


async def test_rule_for_a_network_covers_its_addresses_only(broker):
    await broker.set_rules()
    await run(broker, acl, "add ann describe --cluster --host 127.0.0.0/8")
    async with Admin(broker.address, **LOGIN) as admin:
        assert await admin.list_acls()

    outside = await run(broker, acl, "test ann describe --cluster --host 128.0.0.1")

    assert outside.exit_code == 1


@pytest.mark.extended
async def test_tutorial_runs_after_one_grant_for_each_user(broker, tmp_path):
    await broker.set_rules()
    await broker.admin.delete_topics(["orders"])
    await broker.create_topic("orders")
    page = (ROOT / "docs" / "access-control.md").read_text()
    for user, options in re.findall(
        r"^ottla acl grant (shop|billing|shipping) (.*)", page, re.MULTILINE
    )[:3]:
        await broker.admin.set_password(user, PASSWORD)
        await grant(broker, options, user)
    for _, language, text in steps():
        if language == "python":
            name = re.match(r"# (\w+)\.py", text)[1]
            login = f'BROKERS, username="{name}", password="{PASSWORD}"'
            program = re.sub(r"(?<=[(=])BROKERS", login, text).replace(BROKERS, broker.address)
            program = program.replace(
                '"billing",\n', '"billing",\n dead_letter_topic="orders.failed",\n'
            )
            program = program.replace(
                '"shipping",\n', '"shipping",\n on_deserialization_error="skip",\n'
            )
            (tmp_path / f"{name}.py").write_text(program)
    await broker.store("orders", b"not an order")

    for program, shown in (
        ("shop.py 1", "offset 1"),
        ("billing.py", "billed"),
        ("shipping.py", "shipped"),
    ):
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-u", *program.split(), cwd=tmp_path, stdout=subprocess.PIPE
        )
        try:
            assert shown.encode() in await process.stdout.readline()
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()


def row_of(key):
    def resource(right):
        kind = word(right.resource_type).replace("-", " ")
        return "the cluster" if kind == "cluster" else f"{kind} `{right.pattern}`"

    purpose = PURPOSES[key]
    resources = {}
    for right in purpose.rights:
        resources.setdefault(right.operations, []).append(resource(right))
    rights = "; ".join(
        f"{', '.join(operations.split())} on {', '.join(its)}"
        for operations, its in resources.items()
    )
    return f"| `--{key}` | {purpose.action} | {rights} |"


@pytest.mark.parametrize("purpose", PURPOSES)
async def test_manual_lists_the_rights_of_the_table(purpose):
    assert row_of(purpose) in (ROOT / "docs" / "access-control.md").read_text().splitlines()
