"""The plugin is built by a Java with a compiler and by one without."""

import os
import zipfile

import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.tools.connect.jars import InstalledJars, cache_directory, install_jars
from ottla.tools.connect.plugin import build_plugin, plugin_directory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


# Maven inherits these options, and needs elliptic curves for TLS.
WITHOUT_COMPILER = "--limit-modules java.se,jdk.zipfs,jdk.crypto.ec"


@pytest.mark.parametrize("options", ["", WITHOUT_COMPILER], ids=["javac", "ecj"])
def test_plugin_has_its_classes_beside_debezium(tmp_path, options):
    try:
        java = ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    jars = InstalledJars(tmp_path / "jars")
    jars.directory.symlink_to(
        install_jars(cache_directory(os.environ), os.environ, say=print).directory
    )
    fetched = []

    build_plugin(java, jars, {**os.environ, "JDK_JAVA_OPTIONS": options}, say=fetched.append)

    folder = plugin_directory(jars) / "ottla"
    with zipfile.ZipFile(folder / "ottla.jar") as jar:
        assert "ottla/connect/PostgresSource.class" in jar.namelist()
    assert list(folder.glob("debezium-connector-postgres-*.jar"))
    assert bool(fetched) == bool(options)
