"""Stands in for the scheduler, the kubelets and DNS, so that the real controllers run real brokers.

Each pod gets a new machine (:mod:`tests.checks.deploy.machines`) with a new address. Its containers
run there with their commands, variables and volumes, but from this working tree instead of an
image. The result of the readiness probe is reported to the API server.
"""

import base64
import re
import shlex
import subprocess
import threading

from tests.checks.deploy.machines import environment, write_program

DOMAIN = "default.svc.cluster.local"
ZONES = ("zone-a", "zone-b", "zone-c", None)
"""Pod N runs on node N, modulo their number."""


def expand(text, variables):
    """Replace references to variables, as Kubernetes does."""
    return re.sub(
        r"\$\$|\$\(([^)]*)\)",
        lambda found: "$" if found[1] is None else variables.get(found[1], found[0]),
        text,
    )


class Pod:
    """A running pod."""

    def __init__(self, manifest, machine):
        self.manifest = manifest
        self.machine = machine
        self.name = manifest["metadata"]["name"]
        (self.container,) = manifest["spec"]["containers"]
        self.log = machine.directory / "log"
        self.process = None
        self.status = None
        self.is_stopping = False
        self._waiting = [*manifest["spec"].get("initContainers", ()), self.container]

    def variables(self, container):
        labels = self.manifest["metadata"]["labels"]
        fields = {
            "metadata.name": self.name,
            "spec.nodeName": self.manifest["spec"]["nodeName"],
            "status.hostIP": self.machine.address,
        }
        variables = {}
        for each in container.get("env", ()):
            if "valueFrom" in each:
                path = each["valueFrom"]["fieldRef"]["fieldPath"]
                label = re.fullmatch(r"metadata.labels\['(.*)'\]", path)
                variables[each["name"]] = labels.get(label[1], "") if label else fields[path]
            else:
                variables[each["name"]] = expand(each["value"], variables)
        return variables

    def advance(self):
        """Start the next container once the previous one has succeeded; return the pod's phase."""
        if self.process is not None and self.process.poll() != 0:
            return "Running" if self.process.returncode is None else "Failed"
        if not self._waiting:
            return "Succeeded"
        container = self._waiting.pop(0)
        variables = self.variables(container)
        words = [
            expand(each, variables) for each in container["command"] + container.get("args", [])
        ]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [*self.machine.enter, *words],
                env=environment(**variables),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return "Running"

    def get(self, path, port="http"):
        """Return whether an HTTP request to a named port succeeds."""
        (number,) = (p["containerPort"] for p in self.container["ports"] if p["name"] == port)
        url = f"http://{self.machine.address}:{number}{path}"
        return not self.machine.run(f"curl -fs --noproxy '*' -m 5 {url}", check=False).returncode

    def passes(self, probe):
        return probe in self.container and self.get(
            **{key: self.container[probe]["httpGet"][key] for key in ("path", "port")}
        )

    def close(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        self.machine.close()


class Nodes:
    """Runs the pods of the default namespace, in a thread."""

    def __init__(self, api, network, directory):
        self.pods = {}
        self.stopped = []
        """The name and exit status of each pod that was deleted."""
        self.may_start = True
        self._api = api
        self._network = network
        self._directory = directory
        self._names = {}
        self._closing = threading.Event()
        for number, zone in enumerate(ZONES):
            labels = {"topology.kubernetes.io/zone": zone} if zone else {}
            node = {"metadata": {"name": f"node-{number}", "labels": labels}}
            api.request("POST", "/api/v1/nodes", node)
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def close(self):
        self._closing.set()
        self._thread.join()
        for pod in self.pods.values():
            pod.close()

    def _run(self):
        while not self._closing.wait(0.5):
            manifests = self._api.request("GET", "pods")["items"]
            present = {each["metadata"]["uid"] for each in manifests}
            for pod in [
                p for p in self.pods.values() if p.manifest["metadata"]["uid"] not in present
            ]:
                self.pods.pop(pod.name).close()
            for manifest in manifests:
                self._reconcile(manifest)
            self._publish_names()

    def _reconcile(self, manifest):
        name = manifest["metadata"]["name"]
        if "deletionTimestamp" in manifest["metadata"]:
            self._stop(manifest)
        elif name in self.pods:
            phase = self.pods[name].advance()
            self._report(self.pods[name], phase)
        elif "nodeName" not in manifest["spec"]:
            self._schedule(manifest)
        elif self.may_start:
            self._create(manifest)

    def _schedule(self, manifest):
        """Bind a pod to its node, unless one of its claims is missing or being deleted."""
        for volume in manifest["spec"]["volumes"]:
            if "persistentVolumeClaim" in volume:
                claim = self._claim(volume["persistentVolumeClaim"]["claimName"])
                if "uid" not in claim or "deletionTimestamp" in claim:
                    return
        name = manifest["metadata"]["name"]
        index = int(manifest["metadata"]["labels"].get("apps.kubernetes.io/pod-index", 0))
        target = {"kind": "Node", "name": f"node-{index % len(ZONES)}"}
        binding = {"metadata": {"name": name}, "target": target}
        self._api.request("POST", f"pods/{name}/binding", binding)

    def _claim(self, name):
        return self._api.request("GET", f"persistentvolumeclaims/{name}")["metadata"]

    def volume(self, claim):
        """Return the directory with the files of a claim."""
        return self._directory / self._claim(claim)["uid"]

    def _create(self, manifest):
        pod = Pod(manifest, self._network.add(manifest["metadata"]["name"]))
        volumes = {each["name"]: each for each in manifest["spec"]["volumes"]}
        for mount in pod.container["volumeMounts"]:
            volume = volumes[mount["name"]]
            if "secret" in volume:
                source = self._write_secret(pod.machine.directory / mount["name"], volume["secret"])
            elif "persistentVolumeClaim" in volume:
                source = self.volume(volume["persistentVolumeClaim"]["claimName"])
                (source / "lost+found").mkdir(parents=True, exist_ok=True)
            else:
                continue  # an empty /tmp would hide the test's own files
            pod.machine.mount(source, mount["mountPath"])
        variables = [f"{key}={value}" for key, value in pod.variables(pod.container).items()]
        words = shlex.join([*pod.machine.enter, *variables])
        write_program(self._directory / "exec" / pod.name, f'exec {words} "$@"')
        self.pods[pod.name] = pod

    def _write_secret(self, directory, volume):
        data = self._api.request("GET", f"secrets/{volume['secretName']}")["data"]
        directory.mkdir()
        for item in volume.get("items") or [{"key": key, "path": key} for key in data]:
            (directory / item["path"]).write_bytes(base64.b64decode(data[item["key"]]))
        return directory

    def _report(self, pod, phase):
        is_ready = phase == "Running" and pod.passes("readinessProbe")
        status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(is_ready)}]}
        if status != pod.status:
            self._api.request("PATCH", f"pods/{pod.name}/status", {"status": status})
            pod.status = status

    def _stop(self, manifest):
        name, uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        pod = self.pods.get(name)
        if pod is not None and pod.process is not None and pod.process.poll() is None:
            if not pod.is_stopping:
                pod.is_stopping = True
                pod.process.terminate()
            return
        if pod is not None and pod.is_stopping:
            self.stopped.append((name, pod.process.returncode))
            pod.is_stopping = False
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
        self._api.request("DELETE", f"pods/{name}", options)

    def _publish_names(self):
        names = {}
        for service in self._api.request("GET", "services")["items"]:
            name, spec = service["metadata"]["name"], service["spec"]
            for pod in self.pods.values():
                labels = pod.manifest["metadata"]["labels"]
                if "selector" not in spec or not spec["selector"].items() <= labels.items():
                    continue
                is_ready = pod.status and pod.status["conditions"][0]["status"] == "True"
                if is_ready or spec.get("publishNotReadyAddresses"):
                    is_own = (
                        spec["clusterIP"] == "None" and pod.manifest["spec"]["subdomain"] == name
                    )
                    host = f"{pod.name}.{name}" if is_own else name
                    names[f"{host}.{DOMAIN}"] = pod.machine.address
        if names != self._names:
            self._names = names
            self._network.set_names(names)
