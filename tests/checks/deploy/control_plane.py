"""A real Kubernetes control plane on loopback: etcd, the API server and the controllers."""

import json
import secrets
import ssl
import subprocess
import urllib.error
import urllib.request
from contextlib import ExitStack, contextmanager

from ottla.testing.broker_process import free_port
from tests.checks.deploy.machines import environment, need, run, wait_until

CONTROLLERS = "statefulset,job,disruption,garbagecollector,serviceaccount,pvc-protection"


class Api:
    """A client of the API server, with all rights."""

    def __init__(self, directory, port):
        self.kubeconfig = directory / "kubeconfig"
        self.token = secrets.token_hex()
        self._url = f"https://127.0.0.1:{port}"
        self._tls = ssl.create_default_context(cafile=directory / "ca.pem")
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self._tls)
        )
        cluster = {"server": self._url, "certificate-authority": str(directory / "ca.pem")}
        configuration = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps(configuration))

    def request(self, method, path, body=None):
        """Return the response, which for a rejected request is a status with its ``code``.

        A relative path is in the default namespace.
        """
        path = path if path.startswith("/") else f"/api/v1/namespaces/default/{path}"
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(
            self._url + path,
            data=None if body is None else json.dumps(body).encode(),
            method=method,
            headers={"Authorization": f"Bearer {self.token}", "Content-Type": kind},
        )
        try:
            response = self._opener.open(request, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return json.load(response)

    def has(self, path):
        try:
            return self.request("GET", path)["kind"] != "Status"
        except urllib.error.URLError:
            return False


@contextmanager
def running(directory, program, *arguments, until=lambda: True):
    """Run a program, with its output in the directory, and wait until it serves."""
    output = directory / f"{program}.log"
    with output.open("w") as log:
        process = subprocess.Popen([program, *arguments], stdout=log, stderr=log, env=environment())
    try:
        wait_until(lambda: process.poll() is not None or until(), f"{program}; see {output}")
        assert process.poll() is None, output.read_text()[-2000:]
        yield
    finally:
        process.kill()
        process.wait()


@contextmanager
def control_plane(directory):
    need("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
    run(f"ottla certs create --out {directory} --brokers 1")  # valid for 127.0.0.1
    certificate, key = directory / "broker-0.pem", directory / "broker-0-key.pem"
    port, etcd, peer = free_port(), *(f"http://127.0.0.1:{free_port()}" for _ in range(2))
    api = Api(directory, port)
    (directory / "tokens").write_text(f"{api.token},admin,admin,system:masters\n")
    with ExitStack() as stack:
        stack.enter_context(running(
            directory, "etcd", f"--data-dir={directory}/etcd", "--unsafe-no-fsync",
            f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
        ))  # fmt: skip
        stack.enter_context(running(
            directory, "kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
            f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
            f"--token-auth-file={directory}/tokens", "--authorization-mode=RBAC",
            "--service-account-issuer=test", f"--service-account-key-file={certificate}",
            f"--service-account-signing-key-file={key}",
            "--feature-gates=PodTopologyLabelsAdmission=true",  # the default from 1.35 on
            until=lambda: api.has("/api/v1/namespaces/default"),
        ))  # fmt: skip
        stack.enter_context(running(
            directory, "kube-controller-manager", f"--kubeconfig={api.kubeconfig}",
            f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0",
            until=lambda: api.has("serviceaccounts/default"),
        ))  # fmt: skip
        restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.request("PATCH", "/api/v1/namespaces/default", {"metadata": {"labels": restricted}})
        yield api
