"""Exports spans as the standard variables specify, in a process without a tracer provider.

OpenTelemetry's SDK reads most variables itself. Its thread exports from a bounded queue, and drops
what does not fit; the rest goes when the process ends. The provider is not made the global one:
that is the application's to set.
"""

import os
from collections.abc import Sequence
from importlib.metadata import entry_points
from typing import Final

from opentelemetry.sdk.resources import SERVICE_NAME, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter

_OTLP_EXPORTERS: Final = {"http/protobuf": "otlp_proto_http", "grpc": "otlp_proto_grpc"}


def exporting_provider(exporters: Sequence[str], service_name: str) -> TracerProvider:
    """Return one with these exporters; raises :exc:`ValueError` and :exc:`ImportError`."""
    made = [_exporter(name) for name in exporters]
    resource = Resource.create()
    if service_name and str(resource.attributes[SERVICE_NAME]).startswith("unknown_service"):
        resource = resource.merge(Resource({SERVICE_NAME: service_name}))
    provider = TracerProvider(resource=resource)
    for exporter in made:
        provider.add_span_processor(BatchSpanProcessor(exporter))
    return provider


def _exporter(name: str) -> SpanExporter:
    if name == "otlp":
        protocol = (
            os.environ.get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL")
            or os.environ.get("OTEL_EXPORTER_OTLP_PROTOCOL")
            or "http/protobuf"
        )
        if protocol not in _OTLP_EXPORTERS:
            raise ValueError(f"the protocol {protocol!r} is neither http/protobuf nor grpc")
        name = _OTLP_EXPORTERS[protocol]
    for entry in entry_points(group="opentelemetry_traces_exporter", name=name):
        exporter: SpanExporter = entry.load()()
        return exporter
    raise ImportError(f"no exporter named {name!r} is installed")
