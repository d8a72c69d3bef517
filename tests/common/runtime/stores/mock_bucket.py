"""A bucket on loopback with the XML API that S3 and Google Cloud Storage share."""

import re
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

SECRET = "very-secret"
ENVIRONMENT = {
    "AWS_ACCESS_KEY_ID": f"{SECRET}-id",
    "AWS_SECRET_ACCESS_KEY": f"{SECRET}-key",
    "AWS_SESSION_TOKEN": f"{SECRET}-token",
    "GOOGLE_BEARER_TOKEN": f"{SECRET}-bearer",
    "AZURE_STORAGE_ACCOUNT_NAME": "tests",
    "AZURE_STORAGE_SAS_TOKEN": f"sv=1&sig={SECRET}",
}
PAGE = 3


class MockBucket(ThreadingHTTPServer):
    """Has the bucket ``ottla``. With ``failure``, every request gets that status and code."""

    request_queue_size = 64

    def __init__(self, address=("127.0.0.1", 0), page=PAGE):
        super().__init__(address, Handler)
        self.endpoint = f"http://{address[0]}:{self.server_port}"
        self.page = page
        self.objects, self.requests, self.failure = {}, [], None
        self.lock = threading.Lock()
        self.rule = lambda _request: None
        """Returns the status, code and optionally the message with which a request fails."""
        self.denied = set()
        self.ignores_conditions = False
        self.keeps_manifests = False
        self.hangs_at, self.is_hanging = None, False
        """From a request for a name with this suffix on, there is no response until it is reset."""

    def url(self, path="", *, scheme="s3", bucket="ottla"):
        return f"{scheme}://{bucket}/{path}?endpoint={self.endpoint}"

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_error):
        self.hangs_at = None
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_arguments):
        pass

    def handle_any(self):
        url = urlsplit(self.path)
        bucket, _, name = unquote(url.path)[1:].partition("/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        server = self.server
        if server.hangs_at and (server.is_hanging or name.endswith(server.hangs_at)):
            server.is_hanging = True
            while server.hangs_at:
                time.sleep(0.01)
            return
        with self.server.lock:
            self.server.requests.append(self.command)
            if self.server.failure or bucket != "ottla":
                status, content = self.error(*self.server.failure or (404, "NoSuchBucket"))
            elif failure := server.rule(self) or (name in server.denied and (403, "AccessDenied")):
                status, content = self.error(*failure)
            elif self.command == "POST" and server.keeps_manifests and b".manifest" in body:
                status, content = self.error(403, "AccessDenied")
            else:
                status, content = self.perform(name, dict(parse_qsl(url.query)), body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", formatdate(usegmt=True))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_PUT = do_POST = do_DELETE = handle_any  # noqa: N815

    def error(self, status, code, message=""):
        """Quote the request, as S3 does for a wrong signature."""
        quoted = f"<Message>{message}</Message><Request>{self.path} {self.headers}</Request>"
        return status, f"<Error><Code>{code}</Code>{quoted}</Error>".encode()

    def perform(self, name, query, body):
        objects, headers = self.server.objects, self.headers
        if self.command == "PUT":
            is_conditional = headers["If-None-Match"] or headers["x-goog-if-generation-match"]
            if name in objects and is_conditional and not self.server.ignores_conditions:
                return self.error(412, "PreconditionFailed")
            objects[name] = body
            return 200, b""
        if self.command == "POST":
            names = re.findall("<Key>(.*?)</Key>", body.decode())
            deleted = "".join(map(self.delete, names))
            return 200, f"<DeleteResult>{deleted}</DeleteResult>".encode()
        if not name:
            return 200, f"<ListBucketResult>{self.listing(query)}</ListBucketResult>".encode()
        if name not in objects:
            return self.error(404, "NoSuchKey")
        return 200, objects[name] if self.command == "GET" else objects.pop(name)[:0]

    def delete(self, name):
        if name in self.server.denied:
            return f"<Error><Key>{name}</Key><Code>AccessDenied</Code><Message>No</Message></Error>"
        self.server.objects.pop(name, None)
        return f"<Deleted><Key>{name}</Key></Deleted>"

    def listing(self, query):
        if query.get("comp") == "list":  # enough of Azure's API for a check
            return "<Blobs/>"
        objects, prefix = self.server.objects, query.get("prefix", "")
        now, entries = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), {}
        for name in (name for name in objects if name.startswith(prefix)):
            if "delimiter" in query and (end := name.find("/", len(prefix)) + 1):
                common = name[:end]
                entries[common] = f"<CommonPrefixes><Prefix>{common}</Prefix></CommonPrefixes>"
            else:
                entries[name] = (
                    f"<Contents><Key>{name}</Key><Size>{len(objects[name])}</Size>"
                    f"<LastModified>{now}</LastModified></Contents>"
                )
        names = sorted(name for name in entries if name > query.get("continuation-token", ""))
        page = "".join(sorted(entries[name] for name in names[: self.server.page]))
        if len(names) > self.server.page:
            page += f"<NextContinuationToken>{names[self.server.page - 1]}</NextContinuationToken>"
        return page
