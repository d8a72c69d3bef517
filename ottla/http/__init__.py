"""The HTTP port: probes, metrics, and applications such as the console."""
