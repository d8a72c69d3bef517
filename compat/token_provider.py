"""A small OpenID Connect provider on loopback, for clients that log in with tokens.

``POST /token`` gives out a token, to whatever client asks; ``/expired`` one of the past, and any
other path is an error, as is the scope ``invalid_scope``. ``GET /keys`` has the public key.
"""

import json
import threading
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import TracebackType
from typing import Final, Self
from urllib.parse import parse_qs

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

USER: Final = "robot"
ISSUER: Final = "https://provider.example"
AUDIENCE: Final = "ottla"
_KEY: Final = "key"
_LIFETIME_S: Final = 3600


class TokenProvider:
    """Serves while its context is open."""

    def __init__(self, *, lifetime_s: int = _LIFETIME_S) -> None:
        self._lifetime_s = lifetime_s
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), self._handler())

    def url(self, path: str) -> str:
        """Return the address of something that it serves."""
        return f"http://127.0.0.1:{self._server.server_port}/{path}"

    def token(self, *, lifetime_s: int | None = None) -> str:
        """Return a token."""
        now_s = int(time.time())
        ends_s = now_s + (self._lifetime_s if lifetime_s is None else lifetime_s)
        claims = {"sub": USER, "client_id": USER, "iat": now_s, "exp": ends_s}
        claims |= {"iss": ISSUER, "aud": AUDIENCE}
        return jwt.encode(claims, jwt.Key.load(self._key, "RS256"), headers={"kid": _KEY})

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._server.shutdown()
        self._server.server_close()

    def _keys(self) -> dict[str, object]:
        public = RSAAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        return {"keys": [{**public, "kid": _KEY, "use": "sig"}]}

    def _granted(self, path: str, wanted: dict[str, list[str]]) -> dict[str, object] | None:
        if "invalid_scope" in wanted.get("scope", ()):
            return None
        lifetimes_s = {"/token": self._lifetime_s, "/expired": -_LIFETIME_S}
        if path not in lifetimes_s:
            return None
        token = self.token(lifetime_s=lifetimes_s[path])
        return {"access_token": token, "token_type": "Bearer", "expires_in": self._lifetime_s}

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self._answer(provider._keys() if self.path == "/keys" else None)

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                self._answer(provider._granted(self.path, parse_qs(body.decode())))

            def _answer(self, document: dict[str, object] | None) -> None:
                body = json.dumps(document or {"error": "invalid_request"}).encode()
                self.send_response(HTTPStatus.OK if document else HTTPStatus.BAD_REQUEST)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
                """Print nothing."""

        return Handler
