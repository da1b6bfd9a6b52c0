#!/usr/bin/env python3
"""Azure's token services, as their references describe them. Azurite accepts the tokens.

    fakeentra.py PORT

    POST /tenant/oauth2/v2.0/token        for the client "app", with the secret client-s3cret+/ or
                                          the assertion federated-s3cret
    GET  /metadata/identity/oauth2/token  as a machine's metadata service
    GET  /msi                             as App Service's, whose header is header-s3cret

It prints each request and its status.
"""

import http.server
import json
import sys
import time
import urllib.parse

import jwt

RESOURCE = "https://storage.azure.com/"
APPLICATION = {"grant_type": "client_credentials", "client_id": "app", "scope": RESOURCE + ".default"}
SECRET = {"client_secret": "client-s3cret+/"}
ASSERTION = {
    "client_assertion": "federated-s3cret",
    "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
}


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, doc):
        print(self.command, self.path, status, flush=True)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(doc).encode())

    def grant(self, is_allowed, **lifetime):
        now = int(time.time())
        claims = {"aud": RESOURCE, "iss": "https://sts.windows.net/tenant/"}
        claims |= {"iat": now - 60, "nbf": now - 60, "exp": now + 3600}
        if is_allowed:
            self.answer(200, {"access_token": jwt.encode(claims, "unchecked"), **lifetime})
        else:
            self.answer(400, {"error": "invalid_client", "error_description": "No.\r\nTrace ID: 1"})

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        form = dict(urllib.parse.parse_qsl(body.decode()))
        is_known = form in (APPLICATION | SECRET, APPLICATION | ASSERTION)
        self.grant(is_known and self.path == "/tenant/oauth2/v2.0/token", expires_in=3599)

    def do_GET(self):
        path, _, query = self.path.partition("?")
        asked = dict(urllib.parse.parse_qsl(query))
        wanted = {
            "/metadata/identity/oauth2/token": ("2018-02-01", "Metadata", "true"),
            "/msi": ("2019-08-01", "X-IDENTITY-HEADER", "header-s3cret"),
        }
        version, header, value = wanted.get(path, ("none", "none", "none"))
        is_right = asked.get("api-version") == version and self.headers[header] == value
        is_known = asked.get("resource") == RESOURCE and asked.get("client_id", "app") == "app"
        self.grant(is_right and is_known, expires_on=str(int(time.time()) + 3599))

    def log_message(self, *args):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
