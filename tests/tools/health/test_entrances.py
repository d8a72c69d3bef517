"""``ottla doctor`` fails if one entrance of a cluster is weaker than another."""

import pytest

from ottla.model.replacing import replace
from ottla.tools.health.finding import Severity
from tests.tools.health.test_checks import SOUND, only

SASL = {"listeners": "SASL_PLAINTEXT://127.0.0.1:9092"}


@pytest.mark.parametrize(
    ("other", "weaker"),
    [
        (SASL | {"grpc.authentication.required": "false"}, "gRPC of broker 1"),
        (SASL | {"http.metrics.authentication.required": "false"}, "/metrics of broker 1"),
        ({"listeners": "SASL_PLAINTEXT://:1,PLAINTEXT://:2"}, "listener PLAINTEXT of broker 1"),
        ({"listeners": "PLAINTEXT://:2"}, "listener PLAINTEXT of broker 1"),
        (SASL | {"authorizer.enable": "true"}, "clients of broker 0 may do everything"),
    ],
)
def test_entrance_that_is_weaker_than_the_others_is_an_error(other, weaker):
    finding = only(replace(SOUND, broker_settings={0: SASL, 1: other}))

    assert finding.severity is Severity.ERROR
    assert weaker in finding.problem
