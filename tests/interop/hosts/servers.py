"""Serves the current folder over TLS on two ports of loopback, and prints the ports and each connection."""

import itertools
import ssl
import sys
import threading
from contextlib import suppress
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
TLS.load_cert_chain(sys.argv[1], sys.argv[2])
HOLDS = itertools.count()


class Handler(SimpleHTTPRequestHandler):
    """Answers only the first request for /hold. Each later one stays open until the client closes it."""

    def setup(self) -> None:
        sys.stderr.write(f"connection to {self.request.getsockname()[1]}\n")
        self.request = TLS.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_GET(self) -> None:
        if self.path == "/hold" and (number := next(HOLDS)):
            sys.stderr.write(f"holding {number}\n")
            with suppress(OSError):
                self.rfile.read()
            sys.stderr.write(f"closed {number}\n")
        else:
            super().do_GET()


registry, unlisted = (ThreadingHTTPServer(("127.0.0.1", 0), Handler) for _ in range(2))
sys.stderr.write(f"ports {registry.server_port} {unlisted.server_port}\n")
threading.Thread(target=unlisted.serve_forever).start()
registry.serve_forever()
