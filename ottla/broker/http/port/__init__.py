"""The HTTP port: probes, metrics, and applications such as the console.

Read in this order:

* ``server.py`` and ``connection.py``: the port, within the limits of ``capacity.py``.
* ``parsing.py`` and ``response_framing.py``: HTTP/1.1 without I/O.
* ``asgi.py`` passes a request to an application, which ``application_process.py`` can run in a
  child process.
* ``api.py``, ``request.py``, ``content_coding.py`` and ``errors.py``: the frame of the JSON APIs.
"""
