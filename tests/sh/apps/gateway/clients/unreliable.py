"""unreliable.py DIR: a gateway on loopback that fails as the first part of the path says.

It writes its port to DIR/port, and each request's path and key to DIR/requests."""

import http.server
import pathlib
import sys

directory = pathlib.Path(sys.argv[1])
DATABASE = '{"url": "postgresql://u:p%40ss@[::1]:1/a%20b?sslmode=require"}'
ERROR = '{"error": {"code": "%s", "text": "%s"}}'
answers = {
    "flaky": [None, (429, ERROR % ("EAGAIN", "slower")), (502, "a proxy"), (200, DATABASE)],
    "full": [(503, ERROR % ("EAGAIN", "too many servers"))],
    "moved": [(307, "")],
    "lines": [(200, '{"url": "postgresql://u:p@h:1/d\\nPATH=x"}')],
    "good": [(200, DATABASE)],
}
answers["flaky2"] = answers["flaky"].copy()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        with open(directory / "requests", "a", encoding="ascii") as log:
            print(self.path, self.headers["Idempotency-Key"], file=log)
        left = answers[self.path.split("/")[1]]
        answer = left.pop(0) if len(left) > 1 else left[0]
        if answer:
            self.send_response(answer[0])
            self.send_header("Location", "/good/v1/db.create")
            self.send_header("Content-Length", len(answer[1]))
            self.end_headers()
            self.wfile.write(answer[1].encode())


server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
(directory / "port").write_text(str(server.server_port))
server.serve_forever()
