"""An installed package has its ``.proto`` files, templates and other data."""

import tomllib

from tests.support.repository import ROOT


def test_every_data_file_of_the_package_is_listed_for_the_wheel():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    patterns = project["tool"]["setuptools"]["package-data"]["ottla"]
    package = ROOT / "ottla"

    listed = {path for pattern in patterns for path in package.glob(pattern)}
    data = {
        path
        for path in package.rglob("[!.]*.*")
        if path.is_file() and path.suffix not in {".py", ".pyi", ".pyc", ".so"}
    }

    assert package / "v1/log.proto" in listed
    assert data <= listed
