"""The chart renders valid objects with settings that brokers accept, and rejects mistakes."""

import json
import re
import shlex

import pytest
import yaml

from ottla import __version__
from ottla.cli.backup.commands import create
from ottla.common.config.brokers.sources import Found, load_broker_config
from tests.checks.deploy import pages
from tests.checks.deploy.machines import need, run, write_program
from tests.checks.deploy.nodes import expand
from tests.support.repository import ROOT

pytestmark = pytest.mark.deploy

CHART = ROOT / "charts" / "ottla"
TLS = {"tls": {"secretName": "ottla-tls"}}
SECURE = yaml.safe_load(pages.blocks("kubernetes.md", "TLS, users and rules", "yaml")[0])
BALANCED = yaml.safe_load(pages.blocks("kubernetes.md", "Clients outside Kubernetes", "yaml")[0])
NODE_PORTS = {"external": {"enabled": True, "type": "NodePort", "allowPlaintext": True}}
BUCKETS = yaml.safe_load(pages.blocks("kubernetes.md", "Backups and the archive", "yaml")[0])
EVERYTHING = {
    **SECURE,
    **{key: {**each, "caSecretName": f"{key}-ca"} for key, each in BUCKETS.items()},
    "serviceAccountName": "ottla",
    "external": {
        **BALANCED["external"],
        "annotations": {"example.org/host": "ottla-{id}.kafka.example.org"},
        "loadBalancerSourceRanges": ["192.0.2.0/24"],
    },
    "replicas": 6,
    "voters": 5,
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "storage": {"className": "fast", "size": "1Ti"},
    "imagePullSecrets": [{"name": "pull"}],
    "podAnnotations": {"a": "1"},
    "podLabels": {"b": "2"},
    "nodeSelector": {"c": "3"},
    "tolerations": [{"key": "d", "operator": "Exists"}],
    "priorityClassName": "high",
    "extraEnv": [{"name": "OTEL_SERVICE_NAME", "value": "ottla"}],
}
VARIANTS = {
    "defaults": {},
    "single": {"replicas": 1, "voters": 1, "oneBrokerPerNode": False, "dnsCacheSeconds": 0},
    "shrunk": {"replicas": 1, "founding": False, "schemaRegistry": {"enabled": False}},
    "certificates": TLS,
    "buckets": BUCKETS,
    "node ports": NODE_PORTS,
    "everything": EVERYTHING,
}
variants = pytest.mark.parametrize("values", VARIANTS.values(), ids=list(VARIANTS))


@pytest.fixture
def helm(tmp_path):
    need("helm")

    def helm(command, values, **options):
        file = tmp_path / "values.json"
        file.write_text(json.dumps({"allowPlaintext": "tls" not in values, **values}))
        return run(f"helm {command} {CHART} --values {file}", **options)

    return helm


@pytest.fixture
def render(helm):
    def render(values, release="ottla"):
        documents = yaml.safe_load_all(helm(f"template {release}", values).stdout)
        return {(each["kind"], each["metadata"]["name"]): each for each in documents if each}

    return render


@pytest.fixture
def settings(render, tmp_path):
    """Return the settings that the container of broker 2 passes to ``ottla broker``."""
    write_program(tmp_path / "ottla", "printf '%s\\n' \"${@:2}\"")

    def settings(values, zone="zone-a"):
        (container,) = render(values)["StatefulSet", "ottla"]["spec"]["template"]["spec"][
            "containers"
        ]
        variables = {"BROKER_ID": "2", "POD_NAME": "ottla-2", "ZONE": zone}
        variables |= {"NODE_NAME": "node-7", "NODE_IP": "192.0.2.7"}
        words = [expand(each, variables) for each in container["command"] + container["args"]]
        lines = run(f"PATH={tmp_path}:$PATH {shlex.join(words)}", **variables).stdout.splitlines()
        return dict(line.removeprefix("--set=").split("=", 1) for line in lines)

    return settings


def test_chart_has_the_version_of_the_package():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    page = (ROOT / "docs" / "kubernetes.md").read_text()

    assert {chart["version"], chart["appVersion"], *re.findall(r"/ottla:(\S+)", page)} == {
        __version__
    }


@variants
def test_chart_passes_strict_lint(helm, values):
    helm("lint --strict", values)


def validate(objects, version, directory):
    need("kubernetes-validate")
    built_in = [each for each in objects if each["kind"] != "ServiceMonitor"]
    (directory / "objects.yaml").write_text(yaml.safe_dump_all(built_in))
    return run(f"kubernetes-validate --strict -k {version} {directory}/objects.yaml", check=False)


@pytest.mark.parametrize("version", ["1.28", "1.37"])
def test_objects_are_strictly_valid(render, tmp_path, version):
    objects = [*render(EVERYTHING).values(), *render(NODE_PORTS).values()]

    done = validate(objects, version, tmp_path)

    assert done.returncode == 0, done.stdout
    assert done.stdout.count("INFO") == sum(each["kind"] != "ServiceMonitor" for each in objects)


def test_validation_finds_a_misspelt_field(render, tmp_path):
    budget = render({})["PodDisruptionBudget", "ottla"]
    budget["spec"]["maxUnavailible"] = 1

    assert validate([budget], "1.37", tmp_path).returncode != 0


@variants
def test_brokers_accept_their_settings(settings, values):
    flags = [Found(key, text, "the chart") for key, text in settings(values).items()]

    assert load_broker_config(file=None, environment={}, flags=flags).node.node_id == 2


def test_rack_is_the_zone_or_else_the_node(settings):
    assert settings({})["broker.rack"] == "zone-a"
    assert settings({}, zone="")["broker.rack"] == "node-7"
    assert settings({"rack": "node"})["broker.rack"] == "node-7"


def test_settings_arrive_unchanged_and_override_defaults(settings):
    given = {
        "log.retention.ms": 604_800_000_000,
        "auto.create.topics.enable": False,
        "min.insync.replicas": 3,
        "http.console.cluster.name": """it's "$(POD_NAME)" `id` $ZONE""",
    }

    found = settings({"settings": given})

    assert [found[key] for key in given] == ["604800000000", "false", "3", [*given.values()][-1]]


def test_hosts_are_added_to_the_names_of_the_service(settings):
    given = "a.example.org,b.example.org"

    found = settings({"settings": {"http.api.hosts": given}})["http.api.hosts"]

    assert found == settings({})["http.api.hosts"] + ",a.example.org,b.example.org"


def test_brokers_accept_many_hosts(settings):
    hosts = ",".join(f"registry-{number}.example.org" for number in range(20))
    found = settings({"settings": {"http.api.hosts": hosts}})
    flags = [Found(key, text, "the chart") for key, text in found.items()]

    assert load_broker_config(file=None, environment={}, flags=flags).node.node_id == 2


def test_super_users_replace_the_default_so_that_its_rights_can_be_withdrawn(settings):
    found = settings(EVERYTHING | {"settings": {"super.users": "User:a"}})

    assert found["super.users"] == "User:a"


def test_node_ports_are_the_advertised_ones(settings, render):
    service = render(NODE_PORTS)["Service", "ottla-2-external"]["spec"]
    kafka, grpc, schemas = (each["nodePort"] for each in service["ports"])
    found = settings(NODE_PORTS)

    assert service["selector"]["statefulset.kubernetes.io/pod-name"] == "ottla-2"
    assert found["advertised.listeners"].endswith(f",EXTERNAL://192.0.2.7:{kafka}")
    assert found["grpc.advertised"].endswith(f",EXTERNAL://192.0.2.7:{grpc}")
    assert found["schema.registry.advertised"] == f"EXTERNAL=192.0.2.7:{schemas}"


def test_load_balancers_have_the_advertised_names(settings, render):
    service = render(EVERYTHING)["Service", "ottla-2-external"]
    host = service["metadata"]["annotations"]["example.org/host"]

    assert host == "ottla-2.kafka.example.org"
    assert settings(EVERYTHING)["advertised.listeners"].endswith(f",EXTERNAL://{host}:9092")


def test_every_port_of_a_service_leads_to_a_listener(settings, render):
    objects = render({**EVERYTHING, "backup": {"enabled": False}})
    (container,) = objects["StatefulSet", "ottla"]["spec"]["template"]["spec"]["containers"]
    ports = {each["name"]: each["containerPort"] for each in container["ports"]}
    services = [each for (kind, _), each in objects.items() if kind == "Service"]
    targets = {ports[port["targetPort"]] for each in services for port in each["spec"]["ports"]}

    listening = re.findall(r"0\.0\.0\.0:(\d+)", " ".join(settings(EVERYTHING).values()))

    # Brokers replicate directly between their pods.
    assert targets | {ports["replication"]} == set(map(int, listening))


@variants
def test_brokers_have_a_replication_port(settings, values):
    assert settings(values)["grpc.replication.listen"] == "0.0.0.0:7292"


def test_settings_can_choose_another_replication_port(settings):
    chosen = {"grpc.replication.listen": "0.0.0.0:7392"}

    assert chosen.items() <= settings({"settings": chosen}).items()


def test_service_monitor_scrapes_each_broker_once_even_if_it_is_not_ready(render):
    objects = render(EVERYTHING, release="events")
    monitor = objects["ServiceMonitor", "events-ottla"]["spec"]
    (service,) = (
        each["spec"]
        for (kind, _), each in objects.items()
        if kind == "Service"
        and monitor["selector"]["matchLabels"].items() <= each["metadata"]["labels"].items()
    )
    (endpoint,) = monitor["endpoints"]

    assert service["publishNotReadyAddresses"]
    assert endpoint["port"] in {each["name"] for each in service["ports"]}
    assert endpoint["relabelings"][0]["replacement"].startswith("ottla")


def test_service_monitor_logs_in_as_a_principal_that_may_read_the_metrics(render, settings):
    (endpoint,) = render(EVERYTHING)["ServiceMonitor", "ottla"]["spec"]["endpoints"]

    assert endpoint["tlsConfig"]["cert"]["secret"]["key"] == "prometheus.pem"
    assert settings(EVERYTHING)["authorizer.metrics.names.principals"] == "User:CN=prometheus"


@pytest.mark.parametrize(("values", "is_open"), [({}, True), (TLS, False)])
def test_only_a_trial_lets_the_image_open_its_listeners(render, values, is_open):
    (broker,) = render(values)["StatefulSet", "ottla"]["spec"]["template"]["spec"]["containers"]

    assert ({"name": "OTTLA_ALLOW_OPEN_LISTENERS", "value": "true"} in broker["env"]) == is_open


def test_brokers_get_the_archives_location_and_keys(settings, render):
    (broker,) = render(BUCKETS)["StatefulSet", "ottla"]["spec"]["template"]["spec"]["containers"]

    assert settings(BUCKETS)["archive.location"] == BUCKETS["archive"]["location"]
    assert broker["envFrom"] == [{"secretRef": {"name": BUCKETS["archive"]["secretName"]}}]


def test_backup_pod_runs_a_valid_command_and_is_scraped_in_a_job_of_its_own(render):
    objects = render(EVERYTHING)
    pod = objects["Deployment", "ottla-backup"]["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    options = create.make_context("create", container["command"][3:]).params
    service, monitor = (objects[kind, "ottla-backup"] for kind in ("Service", "ServiceMonitor"))
    labels = pod["metadata"]["labels"].items()

    assert (options["directory"], options["interval_ms"]) == (BUCKETS["backup"]["location"], 60_000)
    assert container["envFrom"] == [{"secretRef": {"name": BUCKETS["backup"]["secretName"]}}]
    assert options["metrics_listen"].port == container["ports"][0]["containerPort"]
    assert monitor["spec"]["endpoints"][0]["relabelings"][0]["replacement"].startswith("backup-ot")
    assert [
        each
        for (kind, _), each in objects.items()
        if kind == "Service" and each["spec"]["selector"].items() <= labels
    ] == [service]


def test_backup_pod_reports_to_the_doctor_and_gets_the_extra_variables(render):
    pod = render(EVERYTHING)["Deployment", "ottla-backup"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]

    assert create.make_context("create", container["command"][3:]).params["report"]
    assert EVERYTHING["extraEnv"][0] in container["env"]


@pytest.mark.parametrize("others", [{}, TLS], ids=["plaintext", "tls"])
@pytest.mark.parametrize(
    ("key", "workload"),
    [("backup", ("Deployment", "ottla-backup")), ("archive", ("StatefulSet", "ottla"))],
)
def test_private_ca_of_a_bucket_is_mounted_where_its_variable_points(render, key, workload, others):
    values = {**others, key: EVERYTHING[key]}
    pod = render(values)[workload]["spec"]["template"]["spec"]
    (container,) = pod["containers"]

    (file,) = (each["value"] for each in container["env"] if each["name"] == "SSL_CERT_FILE")
    (mount,) = (each for each in container["volumeMounts"] if file == f"{each['mountPath']}/ca.pem")
    (volume,) = (each for each in pod["volumes"] if each["name"] == mount["name"])
    assert volume["secret"]["secretName"] == f"{key}-ca"


def test_scaling_does_not_change_the_pods(render):
    before, after = (
        render({**EVERYTHING, "replicas": replicas})["StatefulSet", "ottla"]["spec"]["template"]
        for replicas in (6, 7)
    )

    assert before == after


def test_schema_rejects_a_misspelling_of_every_value(helm):
    def misspelt(values):
        for key, value in values.items():
            yield key, {f"{key}x": value}
            if isinstance(value, dict):
                yield from ((name, {key: wrong}) for name, wrong in misspelt(value))

    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["podSecurityContext"]["seccompProfile"]["type"]  # the API server checks that
    for name, values in misspelt(defaults):
        assert f"{name}x" in helm("template ottla", values, check=False).stderr


def rule(**fields):
    return {**TLS, "access": {**SECURE["access"], "users": {"shop": [fields]}}}


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"voters": 2}, "/voters"),
        ({"allowPlaintext": False}, "set tls.secretName, or allowPlaintext=true"),
        ({"replicas": 1}, "needs voters=1"),
        ({"storage": {"size": "20GB"}}, "/storage/size"),
        ({"settings": {"log.retension.hours": 1}}, "is not a broker setting"),
        ({"settings": {"log": {"retention": {"hours": 1}}}}, "/settings/log"),
        ({"settings": {"node.id": 1}}, "the chart derives"),
        ({"access": {"enabled": True}}, "set tls.secretName"),
        ({**TLS, "access": {"users": {"shop": []}}}, "needs access.enabled"),
        (rule(operation="read", topik="a"), "topik"),
        (rule(operation="raed", topic="a"), "/operation"),
        (rule(operation="read", topic="a", group="b"), "oneOf"),
        ({"backup": {"enabled": True}}, "backup.location is not a bucket's URL"),
        ({"backup": {"every": "60"}}, "/backup/every"),
        ({"archive": {"location": "s3://id:key@logs"}}, "archive.location is not a bucket's URL"),
        ({"archive": {"location": "s3://logs?region=a"}}, "set archive.secretName"),
        (BALANCED, "set tls.secretName, or external.allowPlaintext"),
        ({**TLS, "external": {"enabled": True, "host": "one.example.org"}}, "its own name"),
        ({**TLS, **NODE_PORTS}, "external.host is empty"),
    ],
)
def test_mistake_is_rejected_with_its_reason(helm, values, reason):
    done = helm("template ottla", values, check=False)

    assert done.returncode != 0
    assert reason in done.stderr
