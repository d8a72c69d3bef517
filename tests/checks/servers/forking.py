"""A web server whose workers `multiprocessing` forks. Arguments: DESCRIPTOR WORKERS [--preload]"""

import multiprocessing
import socket
import sys
from importlib import import_module
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer

APPLICATION = "tests.checks.servers.application"


def serve(descriptor):
    listener = socket.socket(fileno=descriptor)
    server = WSGIServer(listener.getsockname(), WSGIRequestHandler, bind_and_activate=False)
    server.server_name, server.server_port = listener.getsockname()
    server.setup_environ()
    server.set_app(import_module(APPLICATION).wsgi)
    while True:
        server.process_request(*listener.accept())


if __name__ == "__main__":
    if "--preload" in sys.argv:
        import_module(APPLICATION)
    for _ in range(int(sys.argv[2])):
        multiprocessing.get_context("fork").Process(target=serve, args=[int(sys.argv[1])]).start()
