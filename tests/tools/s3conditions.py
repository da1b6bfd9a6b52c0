#!/usr/bin/env python3
"""s3conditions.py PORT STORE_PORT: a proxy on loopback that gives an S3 store conditional writes.

Ceph 16 has none in a bucket with versioning. This checks the condition of a PUT by a HEAD, under a
lock, and passes the request on without it. So it signs each request anew, as the same user, whose
secret key must be "secret-of-USER". Everything else is the store's own answer.
"""

import hashlib
import hmac
import http.client
import http.server
import re
import sys
import threading

LOCK = threading.Lock()
STORE = f"127.0.0.1:{sys.argv[2]}"


def authorization(user, method, target, headers):
    path, _, query = target.partition("?")
    names = sorted(headers)
    lines = [f"{name}:{headers[name]}" for name in names]
    request = [method, path, query, *lines, "", ";".join(names), headers["x-amz-content-sha256"]]
    scope = [headers["x-amz-date"][:8], "us-east-1", "s3", "aws4_request"]
    digest = hashlib.sha256("\n".join(request).encode()).hexdigest()
    text = "\n".join(["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), digest])
    key = f"AWS4secret-of-{user}".encode()
    for part in [*scope, text]:
        key = hmac.digest(key, part.encode(), "sha256")
    return (f"AWS4-HMAC-SHA256 Credential={user}/{'/'.join(scope)}, "
            f"SignedHeaders={';'.join(names)}, Signature={key.hex()}")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def ask(self, method, body, kept):
        """Send the request with the headers whose names match; return status, headers and body."""
        user = re.search("Credential=([^/]*)", self.headers["authorization"])[1]
        headers = {k.lower(): v for k, v in self.headers.items() if re.match(kept, k.lower())}
        headers["host"] = STORE
        headers["authorization"] = authorization(user, method, self.path, headers)
        connection = http.client.HTTPConnection(STORE)
        connection.request(method, self.path, body, headers)
        with connection.getresponse() as answer:
            return answer.status, answer.headers, answer.read()

    def condition_holds(self):
        wanted = self.headers["if-match"]
        if not wanted and not self.headers["if-none-match"]:
            return True
        status, headers, _ = self.ask("HEAD", None, "x-amz-date|x-amz-content-sha256")
        if not wanted:
            return status == 404
        return status == 200 and headers["etag"].strip('"') == wanted.strip('"')

    def relay(self):
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        status, headers, text = 412, {}, b"<Error><Code>PreconditionFailed</Code></Error>"
        with LOCK:
            if self.condition_holds():
                status, headers, text = self.ask(self.command, body, "x-amz-|content-md5|range")
        self.send_response_only(status)
        for name, value in headers.items():
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        length = headers.get("content-length", 0) if self.command == "HEAD" else len(text)
        self.send_header("Content-Length", length)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
