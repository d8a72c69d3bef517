"""The advice about outdated plans, removed servers and ``--new`` leads to a working cluster."""

import shutil

import pytest

from ottla.cli.deployment.lineage import to_record
from ottla.common.security.expiry import DAY_MS
from ottla.model.replacing import replace
from tests.cli.deployment.servers import plan_directory
from tests.integration.advice.holdings import with_admin
from tests.integration.advice.server_errors import lose
from tests.integration.advice.user import eventually

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]


def configuration_of(server):
    return {each.name: each.read_bytes() for each in server.layout.configuration.iterdir()}


def test_second_administrator_copies_the_latest_plan(operator):
    a, *_ = operator.servers
    operator.found(a)
    operator.copy_plan("first", "second")
    operator.sit_at("first")
    operator.plan("--new-password")
    a.install()
    before = configuration_of(a)
    operator.sit_at("second")
    operator.plan()

    with operator.fails(
        "lineage.py:_check_against_server $", "copy ~/.config/ottla/prod/plan.json from the work"
    ):
        a.install()
    assert configuration_of(a) == before
    operator.copy_plan("first", "second")
    operator.plan()
    a.install()

    operator.arrives(a)


def test_server_that_missed_the_latest_plan_rejects_an_outdated_one_too(operator, user):
    a, b, *_ = operator.servers
    operator.found(a, b)
    operator.copy_plan("first", "second")
    operator.sit_at("first")
    operator.plan("--new-password")
    a.install()
    before = configuration_of(b)
    operator.sit_at("second")
    operator.plan()

    with operator.fails(
        "lineage.py:check_may_install $", "If that plan is lost or is rejected too, delete"
    ):
        b.install()
    assert configuration_of(b) == before
    assert user.copy("cli/deployment/lineage.py", "server plan --recover", operator.message)
    operator.recover_as_told()
    operator.install(a, b)

    operator.arrives(a, b)


def test_plan_is_recovered_from_the_server_that_has_the_latest_change(operator):
    a, b, *_ = operator.servers
    operator.found(a, b)
    operator.plan("--shared-name", "all.example")
    a.install()
    operator.sit_at("second")
    operator.plan("--recover", stdin=b.layout.installation.read_bytes())
    b.install()

    with operator.fails("recovered from a server that missed", "instead, delete"):
        a.install()
    operator.recover_as_told()
    operator.install(a, b)

    assert b.layout.installed().cluster.shared_names == ("all.example",)
    operator.arrives(a, b)


def test_recovered_plan_that_lacks_a_server_is_recovered_from_that_server(operator):
    a, b, *_ = operator.servers
    operator.found(a)
    operator.plan(b)
    b.install()
    operator.sit_at("second")
    operator.plan("--recover", stdin=a.layout.installation.read_bytes())

    with operator.fails("which this join file does not know", "If that plan is lost"):
        a.install()
    operator.recover_as_told()
    operator.install(a, b)

    operator.arrives(a, b)


def test_recovered_plan_that_has_a_removed_server_removes_it(operator):
    a, b, c, *_ = operator.servers
    operator.plan(a, b)
    a.install("--new")
    recorded = to_record(operator.join_file(a), a.name)
    removal = replace(recorded, revision=recorded.revision + 1, removed_servers=(2,))
    with_admin(lambda admin: admin.record_server_plan(removal, replaces_revision=recorded.revision))
    operator.sit_at("second")
    operator.plan("--recover", stdin=a.layout.installation.read_bytes())

    with operator.fails("but this plan still has it", "remove it with --remove"):
        a.install()
    operator.plan(c, "--remove", b)
    operator.install(a, c)

    operator.arrives(a, c)


def test_removed_server_stays_out_until_it_is_added_as_a_new_one(operator):
    a, b, c, *_ = operator.servers
    operator.found(a, b)
    old = operator.join_file(b)
    operator.plan(c, "--remove", b)
    with operator.fails("has no replicas left", "run 'sudo systemctl disable --now ottla-server'"):
        operator.install(a, c)
    b.stop()
    c.install()

    b.start()
    eventually(lambda: f"the server {b.name} was removed from the cluster" in b.log, lambda: b.log)
    with operator.fails("To use the machine again", "empty /var/lib/ottla, and add it to the lat"):
        b.install(join=old)
    b.stop()
    shutil.rmtree(b.layout.data)
    operator.plan(b)
    operator.install(a, c, b)

    operator.arrives(a, b, c)


def test_only_the_first_server_founds(operator):
    a, b, *_ = operator.servers
    operator.plan(a, b)

    with operator.fails("the first server of the plan, can", "install it first, open its ports"):
        b.install("--new")
    with operator.fails("reaches no other server", f"has never run, install {a.name} first"):
        b.install()
    assert "--new" not in operator.message
    with operator.fails("reaches no other server", "If the cluster has never run, add --new"):
        a.install()
    a.install("--new")
    b.install()

    operator.arrives(a, b)


def test_new_is_omitted_for_a_running_cluster(operator):
    a, b, *_ = operator.servers
    operator.plan(a, b)
    a.install("--new")

    with operator.fails("is already running on", "omit --new to join it"):
        b.install("--new")
    b.install()

    operator.arrives(a, b)


def test_first_join_file_founds_no_twin_after_the_ca_was_replaced(operator):
    a, b, c, *_ = operator.servers
    operator.found(a, b, c)
    first = operator.join_file(a)
    for ca_round in (1, 2, 3):
        operator.plan("--new-ca", ca_round)
        operator.install(a, b, c)
    lose(a)

    with operator.fails("is already running on", "use --replace instead of --new"):
        a.install("--new", join=first)
    with operator.fails("reaches no other server", "use a join file of the latest plan"):
        a.install("--replace", join=first)
    a.install("--replace")

    operator.arrives(a, b, c)


def test_server_without_its_disk_does_not_found_again(operator, tmp_path):
    a, *_ = operator.servers
    operator.found(a)
    a.stop()
    a.layout.data.rename(tmp_path / "disk")

    with operator.fails("before, but its data is missing", "mount its disk"):
        a.install("--new")
    (tmp_path / "disk").rename(a.layout.data)
    a.install("--new")

    operator.arrives(a)


def test_plan_that_is_too_old_to_found_gets_a_new_name(operator):
    a, *_ = operator.servers
    operator.plan(a)
    file = plan_directory() / "plan.json"
    created_ms = operator.join_file(a).cluster.created_ms
    old = file.read_text().replace(f'ed_ms": {created_ms}', f'ed_ms": {created_ms - 8 * DAY_MS}')
    file.write_text(old)
    operator.plan()

    with operator.fails("--new is accepted only for", "make a plan with a new name"):
        a.install("--new")
    operator.run("plan", "other", a.name)
    a.install("--new", join=operator.join_file(a, "other"))

    operator.arrives(a, plan="other")


def test_plan_whose_first_server_was_a_typo_gets_a_new_name(operator):
    typo = operator.servers[-1]
    a, *_ = operator.servers
    operator.plan(typo)
    operator.plan(a, "--remove", typo)

    with operator.fails("was removed; omit --new", "make a plan with a new name"):
        a.install("--new")
    operator.run("plan", "other", a.name)
    a.install("--new", join=operator.join_file(a, "other"))

    operator.arrives(a, plan="other")
