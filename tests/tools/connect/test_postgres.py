"""The address of a PostgreSQL database becomes the settings of a connector."""

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.postgres import connector_config, slot_name


def test_address_says_everything():
    config = connector_config(
        "shop", "postgres://ann:a%2Fb@db.example:5433/store?sslmode=require", ["users", "x.y"], {}
    )

    assert {key: config[key] for key in config if key.startswith(("database.", "table."))} == {
        "database.hostname": "db.example",
        "database.port": "5433",
        "database.user": "ann",
        "database.password": "a/b",
        "database.dbname": "store",
        "database.sslmode": "require",
        "table.include.list": "public.users,x.y",
    }


def test_environment_says_what_the_address_leaves_out():
    config = connector_config(
        "shop", "postgres:///store", [], {"PGUSER": "ann", "PGPASSWORD": "p", "PGPORT": "5433"}
    )

    assert (config["database.user"], config["database.password"]) == ("ann", "p")
    assert (config["database.hostname"], config["database.port"]) == ("localhost", "5433")


@pytest.mark.parametrize(
    ("address", "said"),
    [
        ("postgres://h/d", "address has no user"),
        ("postgres://u@h:99999/d", "port"),
        ("postgres://u@h/d?fast=1", "'fast'"),
    ],
)
def test_what_cannot_be_an_address_is_refused(address, said):
    with pytest.raises(ConnectError, match=said):
        connector_config("shop", address, [], {})


def test_slot_has_a_name_that_postgresql_takes():
    assert slot_name("Shop-1.eu") == "ottla_shop_1_eu"
    assert len(slot_name("a" * 100)) == 63
