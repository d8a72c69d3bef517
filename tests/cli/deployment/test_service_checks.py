"""``install`` and ``restart`` look at a server as its service will, and believe its exit."""

import shutil

import pytest

from ottla.cli.deployment import checks
from ottla.cli.deployment.layout import Layout
from ottla.cli.deployment.own_cluster import profile_of_root
from ottla.cli.deployment.running import restart_server, run_server
from ottla.cli.deployment.trial import (
    TRIAL_VARIABLE,
    WITHOUT_UNIT,
    service_variables,
    trial_unit_text,
)
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from ottla.common.security.expiry import DAY_MS
from ottla.model.replacing import replace
from tests.cli.deployment.servers import LocalServer, join_file_of, loopback_names
from tests.support.outcomes import error_of


class FailingServer(LocalServer):
    """Its service exits as soon as it starts."""

    def start(self):
        self.starts += 1
        (self.root / "log").write_text("the reason\n")


class NetworkServer(LocalServer):
    """It has a private address and a loopback address; ``hosts`` takes the place of DNS."""

    def __init__(self, root, name, hosts):
        super().__init__(root, name)
        self.hosts = hosts

    def addresses_of(self, name):
        return [name] if name[0].isdigit() else self.hosts.get(name, "").split()

    def has_address(self, address):
        return address in {"10.0.0.2", "127.0.0.1", "127.0.1.1"}


@pytest.fixture
def server(tmp_path):
    names = loopback_names(3)
    assert run(["server", "plan", "prod", *names, "--brokers", "1"]) == 0
    made = FailingServer(tmp_path / "server", names[0])
    with pytest.raises(CommandError, match="has exited"):
        made.install("--new")
    return made


def test_repeated_installation_of_a_dead_service_fails_with_its_last_lines(server):
    with pytest.raises(CommandError, match="last lines were:\nthe reason"):
        server.install("--new")


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda server: shutil.rmtree(server.layout.directory(100)), "mount its disk"),
        (lambda server: server.layout.credential("broker-100").unlink(), "cannot read"),
        (lambda server: server.layout.authorities.write_text("text"), "is damaged"),
        (lambda server: setattr(server, "clock_ahead_ms", 800 * DAY_MS), "expired on"),
        (
            lambda server: server.unknown_names.update(join_file_of(server.name).cluster.names),
            "none of",
        ),
    ],
)
def test_restart_changes_nothing_if_the_service_could_not_start(server, damage, message):
    server.layout.unit.write_text("the unit of an earlier release")
    damage(server)

    with pytest.raises(CommandError, match=message):
        restart_server(server)

    assert server.starts == 1
    assert server.layout.unit.read_text() == "the unit of an earlier release"


@pytest.mark.parametrize(
    ("own", "listen", "message"),
    [
        ("127.0.1.1", "10.0.0.2", "listen only on 10.0.0.2; remove listen.host"),
        ("127.0.1.1", "a.example", "the other servers cannot reach a.example"),
        ("10.0.0.2", "203.0.113.5", "behind NAT, set it to the private address"),
        ("203.0.113.5", "0.0.0.0", "to /etc/hosts. Behind NAT, that is its private address"),
    ],
)
def test_addresses_that_cannot_work_are_reported(tmp_path, own, listen, message):
    assert run(["server", "plan", "prod", "a.example", "b.example"]) == 0
    hosts = {"a.example": own, "b.example": "10.0.0.3"}
    server = NetworkServer(tmp_path / "server", "a.example", hosts)
    server.layout.settings.write_text(f'listen.host = "{listen}"')

    with pytest.raises(CommandError, match=message):
        server.install("--new")

    assert not server.layout.installation.exists()


def test_trial_without_a_unit_does_not_judge_what_brokers_have_written(server, monkeypatch):
    (server.layout.directory(100) / "unusable").symlink_to("nowhere")

    monkeypatch.setenv(TRIAL_VARIABLE, WITHOUT_UNIT)
    assert run_server(server.layout) == 0
    monkeypatch.setenv(TRIAL_VARIABLE, "1")
    with pytest.raises(CommandError, match="cannot write to"):
        run_server(server.layout)


@pytest.mark.extended
def test_brokers_may_listen_only_on_the_address_of_their_name(server):
    assert error_of(checks.check_addresses, server.layout.installed(), server) is None


def test_root_tries_its_own_server_first_and_then_the_others(server):
    installation = server.layout.installed()
    first, second, third = installation.cluster.names
    on_second = replace(installation, server_name=second)

    values = profile_of_root(on_second, server.layout).values

    assert values["bootstrap_servers"] == f"{second}:7092,{first}:7092,{third}:7092"


def test_trial_has_the_overrides_of_the_service_and_affects_no_other_unit():
    lines = trial_unit_text(
        "[Unit]\nOnFailure=pager.service\n[Service]\nUser=ottla\n[Install]\nWantedBy=a.target\n"
        "[Unit]\nConditionPathExists=/file\n[Service]\nUser=other\n"
    ).splitlines()

    assert lines.index("User=ottla") < lines.index("User=other")
    assert "AssertPathExists=/file" in lines
    assert not {"OnFailure=pager.service", "WantedBy=a.target"}.intersection(lines)


def test_variables_of_the_service_are_read_as_systemd_reads_them(tmp_path):
    layout = Layout(tmp_path)
    layout.configuration.mkdir(parents=True)
    (layout.configuration / "server.env").write_text(
        '# A=1\nB = two words \nC="quoted # text"\nexport D=1\nE=a=b\n'
    )

    assert service_variables(layout) == {"B": "two words", "C": "quoted # text", "E": "a=b"}
