"""Errors in running or calling Kafka Connect."""


class ConnectError(Exception):
    """The message has the reason and the remedy in one sentence."""


class WorkerUnavailableError(ConnectError):
    """No worker answers at the address."""


class ClusterUnavailableError(ConnectError):
    """The worker got no response from a cluster in time, as happens during an election."""


class UnknownConnectorError(ConnectError):
    """The workers have no connector of that name."""


class UnaddressableNameError(ConnectError):
    """The worker's web server rejects a connector's name in a URL, although it lists that name."""
