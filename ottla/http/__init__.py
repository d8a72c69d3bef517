"""The HTTP port: probes, metrics, and applications such as the console.

Read in this order:

* ``server.py`` and ``connection.py``: the port, within the limits of ``capacity.py``.
* ``asgi.py`` passes a request to an application, which ``application_process.py`` can run in a
  child process.
* ``api.py``, ``request.py`` and ``errors.py``: the frame of the JSON APIs.
"""
