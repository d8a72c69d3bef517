"""Celery on Ottla's queues. Importing this package registers the URL scheme ``ottla://``.

    import ottla.celery

    app = Celery("shop", broker="ottla://127.0.0.1:7092", backend="ottla://127.0.0.1:7092")

``transport`` is the kombu transport. It publishes with ``publisher``, and consumes through a child
process: ``relay`` is that program, ``relay_process`` starts it, and ``frames`` is their protocol.
"""

from ottla.common.runtime.private_names import require_private_names as _require_private_names

try:
    _require_private_names("celery for ottla.celery")
    _require_private_names("kombu for ottla.celery")
    from celery.app.backends import BACKEND_ALIASES as _BACKEND_ALIASES
    from kombu.transport import TRANSPORT_ALIASES

    from ottla.celery._internal import worker_hooks as _worker_hooks
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(
        "ottla.celery needs Celery; install Ottla with the extra 'celery'", name=error.name
    ) from error

TRANSPORT_ALIASES["ottla"] = "ottla.celery.transport:Transport"
_BACKEND_ALIASES["ottla"] = "ottla.celery._internal.results:ResultBackend"
if _BACKEND_ALIASES["rpc"] == "celery.backends.rpc.RPCBackend":  # and not the application's own
    _BACKEND_ALIASES["rpc"] = "ottla.celery._internal.rpc:RPCBackend"
_worker_hooks.install()
