"""A misspelt method would silently become bulk work."""

from google.protobuf import descriptor_pool

import ottla.broker.grpc.server  # noqa: F401 -- registers the services
from ottla.broker.grpc.call_work import WORK_BY_METHOD


def test_every_method_with_a_kind_of_work_exists():
    for path in WORK_BY_METHOD:
        _, service, method = path.split("/")
        assert method in descriptor_pool.Default().FindServiceByName(service).methods_by_name
