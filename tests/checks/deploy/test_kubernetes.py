"""The commands of docs/kubernetes.md work with a real control plane and real brokers, under load.

:mod:`tests.checks.deploy.nodes` stands in for the kubelets, and ``kubectl exec`` goes to it
directly.
"""

import json
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial

import pytest

from tests.checks.deploy import pages
from tests.checks.deploy.control_plane import control_plane
from tests.checks.deploy.machines import (
    ROOT,
    SEARCH_PATH,
    TIMEOUT_S,
    Network,
    environment,
    need_namespaces,
    run,
    wait_until,
    write_program,
)
from tests.checks.deploy.nodes import DOMAIN, Nodes

pytestmark = [pytest.mark.deploy, pytest.mark.integration, pytest.mark.timeout(900)]

PAGE = "kubernetes.md"
PASSWORD = "it's $ecret"
THROTTLE = "leader.replication.throttled.rate"


class Cluster:
    """A Kubernetes cluster, and a terminal in a clone."""

    def __init__(self, api, network, nodes, directory):
        self.api = api
        self.network = network
        self.nodes = nodes
        self.home = network.workstation.home
        self._bin = directory / "bin"
        shutil.copytree(ROOT / "charts", self.home / "charts")
        values = self.home / "charts" / "ottla" / "values.yaml"
        values.write_text(values.read_text().replace("dnsCacheSeconds: 30", "dnsCacheSeconds: 1"))
        kubectl = shutil.which("kubectl", path=SEARCH_PATH)
        write_program(
            self._bin / "kubectl",
            f'[ "$1" = exec ] || exec {kubectl} "$@"\nexec {directory}/exec/"$2" "${{@:4}}"',
        )

    def type_in(self, script, **options):
        return run(
            script,
            cwd=self.home,
            HOME=self.home,
            PATH=f"{self._bin}:{SEARCH_PATH}",
            KUBECONFIG=self.api.kubeconfig,
            REGISTRY="images.example",
            **options,
        )

    def ottla(self, command):
        return self.type_in(f"kubectl exec ottla-0 -- ottla {command}").stdout

    def status(self):
        return json.loads(self.ottla("cluster status --json"))

    def evict(self, name):
        """Return the status code of a trial eviction, as by ``kubectl drain``."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return self.api.request("POST", f"pods/{name}/eviction?dryRun=All", eviction)["code"]

    @contextmanager
    def load(self, topic, **variables):
        """Write and read during the block; then check that nothing was lost or repeated."""
        command = [sys.executable, "-m", "tests.checks.deploy.load", f"ottla.{DOMAIN}:7092", topic]
        with subprocess.Popen(
            [*self.network.workstation.enter, *command],
            env=environment(PYTHONPATH=ROOT, **variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                assert process.stdout.readline() == "writing\n"
                yield
                sys.stdout.write(process.communicate(timeout=TIMEOUT_S)[0])
                assert process.returncode == 0
            finally:
                process.kill()


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory):
    need_namespaces()
    directory = tmp_path_factory.mktemp("kubernetes")
    with (
        control_plane(directory / "control-plane") as api,
        closing(Network(directory)) as network,
        closing(Nodes(api, network, directory)) as nodes,
    ):
        yield Cluster(api, network, nodes, directory)


@pytest.fixture
def cluster(kubernetes):
    yield kubernetes
    kubernetes.nodes.may_start = True
    kubernetes.type_in("helm uninstall ottla --ignore-not-found; kubectl delete job,pod,pvc --all")
    wait_until(lambda: not kubernetes.nodes.pods, "the pods to end")
    kubernetes.nodes.stopped.clear()


def install_securely(cluster):
    """Return the profile of the user ``shop``."""
    (values,) = pages.blocks(PAGE, "TLS, users and rules", "yaml")
    (cluster.home / "ottla.yaml").write_text(values)
    (cluster.home / "shop-password.txt").write_text(f"{PASSWORD}\n")
    cluster.type_in(*pages.blocks("networking.md", "For Kubernetes"))
    cluster.type_in(*pages.blocks(PAGE, "TLS, users and rules"))
    profile = cluster.home / "shop.toml"
    profile.touch(mode=0o600)
    profile.write_text(
        f'bootstrap_servers = "ottla.{DOMAIN}:7092"\nssl_ca_location = "certs/ca.pem"\n'
        f'username = "shop"\npassword = "{PASSWORD}"\n'
    )
    return profile


def test_secure_cluster_is_rolled_by_its_probe_and_loses_no_write(cluster):
    nodes, profile = cluster.nodes, install_securely(cluster)
    workstation = cluster.network.workstation
    denied = workstation.run("ottla topic create other", check=False, OTTLA_PROFILE=profile)
    assert "shop" in denied.stderr

    with ThreadPoolExecutor() as background, cluster.load("shop.orders", OTTLA_PROFILE=profile):
        assert cluster.evict("ottla-0") == 201

        # Broker 2 returns with a backlog that it may not fetch.
        nodes.may_start = False
        upgrade = background.submit(cluster.type_in, *pages.blocks(PAGE, "Restarts and upgrades"))
        wait_until(lambda: nodes.stopped, "the first pod to stop")
        backlog = "head -c 9000000 /dev/urandom | base64 -w 10000 | ottla produce shop.backlog"
        workstation.run(backlog, OTTLA_PROFILE=profile)
        cluster.ottla(f"cluster config set {THROTTLE}=1000")
        nodes.may_start = True
        wait_until(lambda: "ottla-2" in nodes.pods and nodes.pods["ottla-2"].get("/readyz"), "2")

        assert "under-replicated" in cluster.ottla("cluster status")
        assert cluster.evict("ottla-0") == 429
        assert nodes.stopped == [("ottla-2", 0)]

        cluster.ottla(f"cluster config unset {THROTTLE}")
        upgrade.result()

    assert nodes.stopped == [("ottla-2", 0), ("ottla-1", 0), ("ottla-0", 0)]
    assert [each["rack"] for each in cluster.status()["brokers"]] == ["zone-a", "zone-b", "zone-c"]


def test_cluster_grows_from_one_broker_to_four_and_shrinks_under_load(cluster):
    _build, install = pages.blocks(PAGE, "Install")
    add, remove, grow = pages.blocks(PAGE, "Scaling")
    cluster.type_in(install.replace("--wait", "--wait --set replicas=1,voters=1"))
    cluster.ottla("cluster config set auto.broker.fill.delay.ms=1000")
    cluster.type_in(grow)
    cluster.nodes.stopped.clear()

    with cluster.load("orders"):
        cluster.type_in(add)
        wait_until(lambda: cluster.status()["brokers"][3]["replicas"], "broker 3 to be filled")
        racks = [each["rack"] for each in cluster.status()["brokers"]]
        cluster.ottla("cluster voters set 0,1,3 --yes")
        cluster.type_in(remove)

    assert racks == ["zone-a", "zone-b", "zone-c", "node-3"]
    assert cluster.nodes.stopped == [("ottla-3", 0)]
    assert [each["replicas"] for each in cluster.status()["brokers"]] == [9, 9, 9]
    curl = f"curl -fsS --noproxy '*' ottla.{DOMAIN}:8081/subjects"
    assert cluster.network.workstation.run(curl).stdout.strip() == "[]"


def test_records_survive_the_loss_of_one_volume_and_with_a_backup_of_all(cluster):
    _build, install = pages.blocks(PAGE, "Install")
    client = partial(cluster.network.workstation.run, OTTLA_BOOTSTRAP=f"ottla.{DOMAIN}:7092")
    cluster.type_in(install)
    client("seq 100 | ottla produce web")

    cluster.type_in(*pages.blocks(PAGE, "A lost volume"))

    assert "under-replicated" not in cluster.ottla("cluster status")
    client("ottla backup create backups")
    cluster.type_in("helm uninstall ottla")
    wait_until(lambda: not cluster.nodes.pods, "the pods to end")
    for node in range(3):
        data = cluster.nodes.volume(f"data-ottla-{node}") / "data"
        client(f"rm -r {data}; ottla restore backups --node-id {node} --log-dir {data}")
    cluster.type_in(f"{install.splitlines()[0]} --set founding=false")
    consumed = client("ottla consume web --from-beginning --max 100").stdout
    assert sorted(map(int, consumed.split())) == list(range(1, 101))
