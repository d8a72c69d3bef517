"""OpenTelemetry, as an extra: what clients and brokers share of it. See docs/tracing.md."""
