"""``make deploy`` types docs/servers.md on machines made of namespaces (``site.py``).

The machines have SSH and systemd, and the cluster is under load. The directory of a run keeps a
``transcript``. The other tests here are of the Helm chart and docs/kubernetes.md.

``TMPDIR`` must be outside ``/etc``, ``/opt``, ``/usr`` and ``/var``, which the machines overlay.
"""

from contextlib import closing

import pytest

from tests.checks.deploy.administrator import Administrator
from tests.checks.deploy.bucket import serving
from tests.checks.deploy.machines import need, need_namespaces
from tests.checks.deploy.site import Site, build_image


@pytest.fixture(scope="session")
def image(tmp_path_factory):
    need_namespaces()
    need("apt-get", "micromamba", "systemctl", "systemd-analyze")
    return build_image(tmp_path_factory.mktemp("image"))


@pytest.fixture(scope="module")
def site(tmp_path_factory, image):
    """Its directory keeps a transcript of all commands, and each server's journal."""
    with closing(Site(tmp_path_factory.mktemp("site"), image)) as made:
        yield made


@pytest.fixture(scope="module")
def admin(site):
    with closing(Administrator(site)) as made:
        yield made


@pytest.fixture(scope="module")
def bucket(site):
    with serving(site) as made:
        yield made


@pytest.fixture(scope="module")
def failures_before(request):
    return request.session.testsfailed


@pytest.fixture
def in_order(request, failures_before):
    """For a module whose tests are steps that each need the one before."""
    if request.session.testsfailed > failures_before:
        pytest.fail("an earlier step has failed", pytrace=False)
