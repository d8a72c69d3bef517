"""States that a call is accepted, for functions whose only result is to raise or not."""


def error_of(function, /, *arguments, **keywords):
    """Call the function, and return the exception that it raises, or ``None``."""
    try:
        function(*arguments, **keywords)
    except Exception as error:  # noqa: BLE001 -- the test compares it
        return error
    return None
