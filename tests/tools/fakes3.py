#!/usr/bin/env python3
"""S3 stores of many makers, in memory: what a bucket is called says how it behaves.

    fakes3.py PORT [ADDRESS KEY]

    plain          as Amazon's
    quoted         a condition must have its etag in quotes
    unquoted       ... must have it without: quotes are a part of it
    ignoring       conditions have no effect
    half-ignoring  ... on objects that are there; a new one is never put over another
    refusing       conditions aren't implemented
    nameless       answers have no request id, a condition that fails no explanation, and lists no encoding
    elsewhere      it is in eu-central-1
    moved          the same, said by a redirection
    locked         what is put must have a Content-MD5
    ahead          its clock is years ahead, and it doesn't mind others
    undeleting     the keys may not delete
    tiered         layers are in Glacier, unless they were put through this bucket

All of them hold the same objects. Requests must be signed by KEY ("good"), whose token is "" or
"good"; the signature itself isn't looked at. It prints each request and its status.
"""

import base64
import hashlib
import http.server
import re
import sys
import threading
import urllib.parse
from xml.sax.saxutils import escape

OBJECTS = {}  # name: (bytes, etag, x-amz-meta-xxh3)
WARM = set()  # the names that were put through "tiered"
LOCK = threading.Lock()
DATE = "Tue, 01 Jan 2030 00:00:00 GMT"
REGION = "eu-central-1"
ADDRESS, KEY = sys.argv[2:] or ("127.0.0.1", "good")


class Refusal(Exception):
    def __init__(self, status, code, more=""):
        super().__init__(code)
        self.status = status
        self.body = f"<Error><Code>{code}</Code><Message>no: {code}</Message>{more}</Error>"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def date_time_string(self, timestamp=None):
        return DATE if self.bucket == "ahead" else super().date_time_string(timestamp)

    def answer(self, status, body=b"", **headers):
        self.send_response(status)
        headers.setdefault("Content-Length", len(body))
        if self.bucket != "nameless":
            headers["x-amz-request-id"] = 1
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        self.body = b"" if self.command == "HEAD" else body  # sent without the lock
        print(self.command, self.path, status, flush=True)

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        self.bucket, _, name = urllib.parse.unquote(url.path)[1:].partition("/")
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        try:
            self.let_in()
            with LOCK:
                if name:
                    getattr(self, "object_" + self.command.lower())(name, body)
                elif self.command == "POST" and self.bucket == "undeleting":
                    raise Refusal(403, "AccessDenied")
                elif self.command == "POST":
                    for gone in re.findall("<Key>(.*?)</Key>", body.decode()):
                        OBJECTS.pop(gone, None)
                    self.answer(200, b"<DeleteResult/>")
                else:
                    self.list(query)
        except Refusal as refusal:
            headers = {"x-amz-bucket-region": REGION} if self.bucket in ("elsewhere", "moved") else {}
            silent = self.bucket == "nameless" and refusal.status == 412
            self.answer(refusal.status, b"" if silent else refusal.body.encode(), **headers)
        self.wfile.write(self.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def let_in(self):
        signed = self.headers["Authorization"] or "Credential=//"
        key, region = re.search("Credential=([^/]*)/[^/]*/([^/]*)", signed).groups()
        if self.headers["x-amz-security-token"] == "expired":
            raise Refusal(400, "ExpiredToken")
        if key != KEY or self.headers["x-amz-security-token"] not in (None, "good"):
            raise Refusal(403, "InvalidAccessKeyId")
        if self.bucket == "moved" and region != REGION:
            raise Refusal(301, "PermanentRedirect")
        if self.bucket == "elsewhere" and region != REGION:
            raise Refusal(400, "AuthorizationHeaderMalformed", f"<Region>{REGION}</Region>")

    def check_conditions(self, name):
        absent, match = self.headers["If-None-Match"], self.headers["If-Match"]
        if self.bucket == "refusing" and (absent or match):
            raise Refusal(501, "NotImplemented")
        if absent and name in OBJECTS and self.bucket != "ignoring":
            raise Refusal(412, "PreconditionFailed")
        if not match or self.bucket in ("ignoring", "half-ignoring"):
            return
        if self.bucket == "quoted" and match[0] != '"':
            raise Refusal(400, "InvalidArgument")
        if name not in OBJECTS:
            raise Refusal(404, "NoSuchKey")
        if (match if self.bucket == "unquoted" else match.strip('"')) != OBJECTS[name][1]:
            raise Refusal(412, "PreconditionFailed")

    def object_put(self, name, body):
        md5 = hashlib.md5(body)
        given = self.headers["Content-MD5"]
        if given is None and self.bucket == "locked":
            raise Refusal(400, "InvalidRequest")
        if given is not None and given != base64.b64encode(md5.digest()).decode():
            raise Refusal(400, "BadDigest")
        self.check_conditions(name)
        OBJECTS[name] = (body, md5.hexdigest(), self.headers["x-amz-meta-xxh3"])
        if self.bucket == "tiered":
            WARM.add(name)
        self.answer(200, ETag=f'"{md5.hexdigest()}"')

    def object_delete(self, name, _):
        if self.bucket == "undeleting":
            raise Refusal(403, "AccessDenied")
        OBJECTS.pop(name, None)
        self.answer(204)

    def storage_class(self, name):
        is_cold = self.bucket == "tiered" and name.endswith(".delta") and name not in WARM
        return "GLACIER" if is_cold else "STANDARD"

    def object_get(self, name, _):
        if name not in OBJECTS:
            raise Refusal(404, "NoSuchKey")
        if self.command == "GET" and self.storage_class(name) == "GLACIER":
            raise Refusal(403, "InvalidObjectState")
        data, etag, xxh3 = OBJECTS[name]
        headers = {"ETag": f'"{etag}"', "Last_Modified": DATE}
        if xxh3:
            headers["x-amz-meta-xxh3"] = xxh3
        part = re.match(r"bytes=(\d+)-(\d*)", self.headers["Range"] or "")
        if not part:
            self.answer(200, data, Content_Length=len(data), **headers)
            return
        first, last = int(part[1]), min(int(part[2] or len(data)), len(data) - 1)
        if first >= len(data):
            raise Refusal(416, "InvalidRange")
        body = memoryview(data)[first : last + 1]
        self.answer(206, body, Content_Range=f"bytes {first}-{last}/{len(data)}", **headers)

    object_head = object_get

    def list(self, query):
        after = query.get("continuation-token") or query.get("start-after") or query.get("marker", "")
        found = sorted(n for n in OBJECTS if n.startswith(query.get("prefix", "")) and n > after)
        page = found[: int(query.get("max-keys", 1000))]
        more = len(found) > len(page)
        encodes = query.get("encoding-type") == "url" and self.bucket != "nameless"
        key = urllib.parse.quote_plus if encodes else escape
        self.answer(
            200,
            (
                f"<ListBucketResult><IsTruncated>{str(more).lower()}</IsTruncated>"
                f"<KeyCount>{len(page)}</KeyCount>"
                + (f"<NextContinuationToken>{escape(page[-1])}</NextContinuationToken>" if more else "")
                + "".join(
                    f"<Contents><Key>{key(n)}</Key><Size>{len(OBJECTS[n][0])}</Size>"
                    f"<StorageClass>{self.storage_class(n)}</StorageClass>"
                    f'<ETag>"{OBJECTS[n][1]}"</ETag></Contents>'
                    for n in page
                )
                + ("<EncodingType>url</EncodingType>" if encodes else "")
                + "</ListBucketResult>"
            ).encode(),
        )

    def log_message(self, *args):
        pass


http.server.ThreadingHTTPServer.request_queue_size = 128  # many clients connect at once
http.server.ThreadingHTTPServer((ADDRESS, int(sys.argv[1])), Handler).serve_forever()
