"""Whether this process traces. Nothing of OpenTelemetry is imported unless it does.

It traces if the application has set a tracer provider, or if the standard variables specify an
exporter. Platforms set those for every process, so invalid variables cause a warning and never
prevent a broker or client from starting.
"""

import logging
import os
import sys
from functools import cache
from typing import TYPE_CHECKING, Final

from ottla import __version__
from ottla.model.extras import how_to_install

if TYPE_CHECKING:
    from opentelemetry.trace import Tracer, TracerProvider

_ENDPOINTS: Final = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
_LOGGER: Final = logging.getLogger("ottla.tracing")


def find_tracer(*, service_name: str = "") -> Tracer | None:
    """Return what makes spans; ``None``: tracing is off.

    ``service_name`` is that of this process unless the variables give it one.
    """
    disabled = _names("OTEL_PYTHON_DISABLED_INSTRUMENTATIONS")
    if "ottla" in disabled or _names("OTEL_SDK_DISABLED") == ("true",):
        return None
    provider = _of_application()
    if provider is None and (exporters := _exporters()):
        provider = _of_environment(exporters, service_name)
    return None if provider is None else provider.get_tracer("ottla", __version__)


def _names(variable: str) -> tuple[str, ...]:
    return tuple(os.environ.get(variable, "").lower().replace(",", " ").split())


def _exporters() -> tuple[str, ...]:
    if named := _names("OTEL_TRACES_EXPORTER"):
        return () if "none" in named else named
    return ("otlp",) if any(map(os.environ.get, _ENDPOINTS)) else ()


def _of_application() -> TracerProvider | None:
    if "opentelemetry.trace" not in sys.modules:
        return None
    from opentelemetry import trace  # noqa: PLC0415 -- see the module

    provider = trace.get_tracer_provider()
    is_unset = isinstance(provider, trace.ProxyTracerProvider | trace.NoOpTracerProvider)
    return None if is_unset else provider


@cache
def _of_environment(exporters: tuple[str, ...], service_name: str) -> TracerProvider | None:
    try:
        from ottla.common.tracing.export import exporting_provider  # noqa: PLC0415 -- see the module

        return exporting_provider(exporters, service_name)
    except ImportError as error:
        _LOGGER.warning(
            "Ottla's tracing is disabled: %s; %s, or set "
            "OTEL_PYTHON_DISABLED_INSTRUMENTATIONS=ottla",
            error,
            how_to_install("tracing"),
        )
    except (ValueError, OSError) as error:
        _LOGGER.warning("Ottla's tracing is disabled: %s; correct the OTEL_* variables", error)
    return None
