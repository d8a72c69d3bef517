"""Optional OpenTelemetry support for clients and brokers. See docs/monitoring.md#tracing."""
