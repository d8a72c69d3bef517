"""Why a loader pauses one topic."""


class StoppedError(Exception):
    """The topic cannot be loaded; the message has the reason and the remedy."""


class MovedError(Exception):
    """The destination has other offsets than the consumer: a user or another task changed them."""
