"""``ottla server plan`` keeps its secrets private, and never replaces those of another cluster."""

import json
import re
import shutil

import pytest

from ottla.cli.deployment.join_file import JoinFile, decode, encode
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.workstation import Wanted, make_plan
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from ottla.client.profile import load_profile
from tests.cli.deployment.servers import join_file_of, loopback_names
from tests.support.repository import ROOT


def plan(*arguments):
    return run(["server", "plan", "prod", *arguments])


def installed_on(name):
    cluster = join_file_of(name).cluster
    return encode(Installation(cluster=cluster, server_name=name, brokers=1))


def test_only_the_ca_certificate_is_readable_by_others(workstation):
    plan("a.example")

    files = [workstation / "prod.toml", workstation / "prod", *(workstation / "prod").iterdir()]
    assert [each.name for each in files if each.stat().st_mode & 0o077] == ["ca.pem"]


def test_profile_is_pinned_and_has_the_password_of_the_join_files(workstation):
    plan("A.example", "::1")

    values, join = load_profile("prod").values, join_file_of("a.example")
    assert values["bootstrap_servers"] == "a.example:7092,[::1]:7092"
    assert values["kafka_bootstrap_servers"] == "a.example:9092,[::1]:9092"
    assert (values["cluster_id"], values["password"]) == (join.cluster.cluster_id, join.password)
    assert values["ssl_ca_location"].read_text() == join.cluster.authorities


@pytest.mark.extended
def test_repeating_restores_the_profile_and_renews_the_certificates(workstation, capsys):
    plan("a")
    profile, first = (workstation / "prod.toml").read_text(), join_file_of("a")
    (workstation / "prod.toml").unlink()
    assert "--new" in capsys.readouterr().out

    plan()

    assert (workstation / "prod.toml").read_text() == profile
    assert join_file_of("a").credentials != first.credentials
    assert "--new" not in capsys.readouterr().out.partition("Install it")[2]


@pytest.mark.extended
@pytest.mark.parametrize("correction", ["", "b --remove bb", "--brokers 2"])
def test_corrected_first_plan_says_how_to_create_the_cluster(workstation, capsys, correction):
    plan("a", "bb", "c")
    capsys.readouterr()

    plan(*correction.split())

    steps = capsys.readouterr().out
    assert re.search(r"never run.*\s+ssh a sudo ottla server install --new < .*/a.join", steps)


def test_restored_cluster_is_never_said_to_need_creating(workstation, capsys):
    plan("a")
    capsys.readouterr()

    plan("--restored", "A" * 21 + "Q")

    assert "--new" not in capsys.readouterr().out


@pytest.mark.extended
def test_command_with_a_corrected_name_says_that_the_old_one_stays(workstation, capsys):
    plan("a", "bb", "c")

    plan("a", "b", "c")

    assert re.search(r"still has bb\. .*--remove", capsys.readouterr().out)


@pytest.mark.extended
def test_replacing_the_first_server_says_that_the_plan_cannot_create_a_cluster(workstation, capsys):
    plan("aa", "b", "c")
    capsys.readouterr()

    plan("a", "--remove", "aa")

    steps = capsys.readouterr().out
    assert "never run, make a plan with another name" in steps
    assert "--new" not in steps


def test_options_reach_the_join_files(workstation):
    plan("a", "b", "c")
    before = join_file_of("a")

    plan("d", "--remove", "c", "--new-password", "--shared-name", "all.example", "--brokers", "5")

    join = join_file_of("d")
    assert sorted(each.stem for each in (workstation / "prod").glob("*.join")) == ["a", "b", "d"]
    assert join.password != before.password
    assert (join.cluster.shared_names, join.server.brokers) == (("all.example",), 5)


def test_profile_without_a_plan_is_not_overwritten(workstation, capsys):
    plan("a")
    shutil.rmtree(workstation / "prod")

    assert plan("a") == 1
    assert "use --recover if the plan is lost" in capsys.readouterr().err


@pytest.mark.extended
def test_recovery_keeps_the_cluster_and_can_be_repeated(workstation):
    plan("a", "b")
    before, wanted = join_file_of("a"), Wanted(name="prod", days=9, recover_from=installed_on("b"))
    shutil.rmtree(workstation / "prod")

    make_plan(wanted)
    make_plan(wanted)

    join = join_file_of("a")
    assert join.cluster.cluster_id == before.cluster.cluster_id
    assert join.cluster.authorities.count("BEGIN") == 2
    assert join.keeps_credentials


@pytest.mark.extended
def test_recovery_does_not_replace_the_plan_of_another_cluster(workstation):
    plan("a")
    other = installed_on("a")
    shutil.rmtree(workstation)
    plan("a")

    with pytest.raises(CommandError, match="is the plan of another cluster"):
        make_plan(Wanted(name="prod", days=9, recover_from=other))


def test_next_round_waits_for_an_unavailable_server(workstation):
    (name,) = loopback_names(1)
    plan(name)
    plan("--new-ca", "1")
    before = (workstation / "prod" / "plan.json").read_text()

    with pytest.raises(CommandError, match=f"round 1 .* is not complete: {name}:7092"):
        make_plan(Wanted(name="prod", days=9, ca_round=2), patience_s=0)
    assert (workstation / "prod" / "plan.json").read_text() == before


@pytest.mark.parametrize("name", ["root@a", "a:7092", "../a", "a b", "a\n", "fe80::1%$(id)", ""])
def test_only_host_names_and_addresses_are_servers(name, workstation):
    assert plan(name) == 2
    assert not workstation.exists()


def test_neither_help_nor_page_needs_the_words_of_brokers(capsys):
    for command in ([], ["plan"], ["install"], ["restart"], ["run"]):
        assert run(["server", *command, "--help"]) == 0
    page = (ROOT / "docs" / "servers.md").read_text()

    assert re.findall(r"(?i)voter|listener|\brack|quorum", capsys.readouterr().out + page) == []


def texts_in(value, path=()):
    if isinstance(value, str):
        yield path
    elif isinstance(value, dict | list):
        for key in list(value)[:9] if isinstance(value, dict) else range(len(value)):
            yield from texts_in(value[key], (*path, key))


@pytest.mark.extended
@pytest.mark.parametrize("added", ["\n", "\nExecStart=/bin/sh\n", "/../x"])
def test_no_text_of_a_join_file_takes_anything_else(added, workstation):
    plan("a", "b", "c", "--shared-name", "all")
    plan("d", "--remove", "c")
    content = (workstation / "prod" / "a.join").read_text()

    for *parents, last in texts_in(json.loads(content)):
        holder = document = json.loads(content)
        for key in parents:
            holder = holder[key]
        holder[last] += added
        with pytest.raises(CommandError, match="the file is not valid"):
            decode(json.dumps(document).encode(), JoinFile, what="the file", remedy="")


def test_certificates_of_another_broker_or_ca_are_rejected(workstation):
    plan("a")
    foreign = join_file_of("a").credentials["broker-100"]
    shutil.rmtree(workstation)
    plan("a")
    document = json.loads((workstation / "prod" / "a.join").read_text())

    for wrong in (foreign, document["credentials"]["broker-101"]):
        document["credentials"]["broker-100"] = wrong
        with pytest.raises(CommandError, match="no trusted CA has issued"):
            decode(json.dumps(document).encode(), JoinFile, what="the file", remedy="")
