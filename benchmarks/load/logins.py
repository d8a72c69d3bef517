"""The login of a secured cluster, as each client library takes it.

Systems state it as settings of librdkafka, which are empty for a cluster without security.
"""

import argparse
import json
import ssl
from collections.abc import Mapping
from typing import Any

Login = Mapping[str, str]


def as_flag(login: Login) -> dict[str, str]:
    """Return the flag that passes it to a Python load."""
    return {"login": json.dumps(dict(login))}


def add_flag(parser: argparse.ArgumentParser) -> None:
    """Let a Python load take the flag of :func:`as_flag`."""
    parser.add_argument("--login", type=json.loads, default={}, help="librdkafka's, as JSON")


def for_ottla(login: Login) -> dict[str, Any]:
    """Return arguments of ``ottla.client``."""
    names = {
        "ssl.ca.location": "ssl_ca_location",
        "sasl.username": "username",
        "sasl.password": "password",
    }
    return {names[key]: value for key, value in login.items() if key in names}


def for_aiokafka(login: Login) -> dict[str, Any]:
    """Return arguments of aiokafka."""
    if not login:
        return {}
    return {
        "security_protocol": login["security.protocol"],
        "ssl_context": ssl.create_default_context(cafile=login["ssl.ca.location"]),
        "sasl_mechanism": login["sasl.mechanism"],
        "sasl_plain_username": login["sasl.username"],
        "sasl_plain_password": login["sasl.password"],
    }


def for_java(login: Login) -> str:
    """Return a properties file for Apache Kafka's clients."""
    if not login:
        return ""
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    user = f'username="{login["sasl.username"]}" password="{login["sasl.password"]}"'
    properties = {
        "security.protocol": login["security.protocol"],
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": login["ssl.ca.location"],
        "sasl.mechanism": login["sasl.mechanism"],
        "sasl.jaas.config": f"{module} required {user};",
    }
    return "".join(f"{key}={value}\n" for key, value in properties.items())
