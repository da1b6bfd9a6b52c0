#!/usr/bin/python3
"""A client of pagefs-csi on Google's gRPC library, and a mock of Kubernetes' API server.

    csi_client.py call SOCKET METHOD [JSON]    one call; the exit code is its gRPC code
    csi_client.py serve DIR                    make the calls that csi.sh leaves in DIR
    csi_client.py kube DIR                     serve the files below DIR as objects

In JSON, fields have the names of csi.proto, maps are objects and enums are names.
"""
import base64
import functools
import http.server
import json
import os
import pathlib
import subprocess
import sys
import threading

PROTOS = pathlib.Path(__file__).resolve().parents[2] / "apps/csi"
BAD_USAGE = 64


@functools.cache
def message_types():
    from google.protobuf import descriptor_pb2, message_factory
    files = subprocess.check_output(["protoc", f"-I{PROTOS}", "-o/dev/stdout", "csi.proto",
                                     "registration.proto"])
    return message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(files).file)


def method_of(name):
    """Its path, and the types of its request and reply."""
    types = message_types()
    registration = {"GetInfo": ("InfoRequest", "PluginInfo"),
                    "NotifyRegistrationStatus": ("RegistrationStatus",
                                                 "RegistrationStatusResponse")}
    if name in registration:
        return (f"/pluginregistration.Registration/{name}",
                *(types[f"pluginregistration.{t}"] for t in registration[name]))
    service = ("Node" if name.startswith("Node") else
               "Identity" if name.startswith(("GetPlugin", "Probe")) else "Controller")
    empty = types["csi.v1.ProbeRequest"]  # for methods that the driver doesn't know
    return (f"/csi.v1.{service}/{name}", types.get(f"csi.v1.{name}Request", empty),
            types.get(f"csi.v1.{name}Response", empty))


def is_map(field):
    return field.message_type and field.message_type.name == "Pair"


def with_pairs(descriptor, fields):
    """Turn the maps among these fields into lists."""
    def convert(field, value):
        if is_map(field):
            return [{"key": k, "value": v} for k, v in value.items()]
        if field.message_type and isinstance(value, list):
            return [with_pairs(field.message_type, v) for v in value]
        return with_pairs(field.message_type, value) if field.message_type else value
    return {name: convert(descriptor.fields_by_name[name], value)
            for name, value in fields.items() if value is not None}


def plain(message):
    def one(field, value):
        if field.enum_type:
            return field.enum_type.values_by_number[value].name
        return plain(value) if field.message_type else value

    fields = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if is_map(field):
            fields[field.name] = {pair.key: pair.value for pair in value}
        elif field.label == field.LABEL_REPEATED:
            fields[field.name] = [one(field, v) for v in value]
        elif not field.message_type or message.HasField(field.name):
            fields[field.name] = one(field, value)
    return fields


class Refused(Exception):
    def __init__(self, code, message):
        self.number, self.name, self.message = code.value[0], code.name, message
        super().__init__(f"{code.name}: {message}")


def call(socket, method, fields=None, timeout=120, options=()):
    """Return the reply, or raise Refused. Like the kubelet, it connects for each call."""
    import grpc
    path, request_type, reply_type = method_of(method)
    request = request_type(**with_pairs(request_type.DESCRIPTOR, fields or {}))
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), *options]
    with grpc.insecure_channel(f"unix:{socket}", options) as channel:
        try:
            reply = channel.unary_unary(path)(request.SerializeToString(), timeout=timeout)
        except grpc.RpcError as error:
            raise Refused(error.code(), error.details()) from None
    return plain(reply_type.FromString(reply))


def call_as_text(socket, method, text="{}", timeout="120"):
    """An exit code and a line."""
    try:
        reply = call(socket, method, json.loads(text), float(timeout))
        return 0, json.dumps(reply, separators=(",", ":"))
    except Refused as refused:
        return refused.number, " ".join(str(refused).splitlines())
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        return BAD_USAGE, f"the test's request is wrong: {error!r}: {' '.join(text.split())}"


def serve(directory):
    """Each line in the pipe DIR/calls names a file with a request, and a pipe for its answer."""
    def answer(name):
        socket, method, timeout, text = (directory / name).read_text().split("\n", 3)
        code, line = call_as_text(socket, method, text, timeout)
        (directory / f"{name}.answer").write_text(f"{code} {line}\n")

    message_types()
    with open(os.open(directory / "calls", os.O_RDWR)) as calls:
        (directory / "ready").touch()
        for name in calls:
            threading.Thread(target=answer, args=(name.strip(),), daemon=True).start()


def kube(directory):
    """It wants the token in DIR/token, fails as DIR/status says, and logs to DIR/requests."""
    writing = threading.Lock()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            kind, name = self.path.split("/")[-2:]
            file, status = directory / f"{self.path[1:]}.json", directory / "status"
            token = (directory / "token").read_text().strip()
            with open(directory / "requests", "a") as log:
                print(self.path, file=log)
            if status.exists():
                self.answer(int(status.read_text()), {"kind": "Status", "message": "as ordered"})
            elif self.headers["Authorization"] != f"Bearer {token}":
                self.answer(401, {"kind": "Status", "message": "Unauthorized"})
            elif file.is_file():
                found = json.loads(file.read_text())
                found.setdefault("metadata", {}).setdefault("name", name)
                self.answer(200, found)
            else:
                self.answer(404, {"kind": "Status", "reason": "NotFound",
                                  "details": {"kind": kind, "name": name}})

        def write_secret(self):
            """Only if it is still the version that the client has read, or else missing."""
            new = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            meta = new["metadata"]
            path = self.path if self.command == "PUT" else f"{self.path}/{meta['name']}"
            file = directory / f"{path[1:]}.json"
            for name, text in new.pop("stringData").items():
                new.setdefault("data", {})[name] = base64.b64encode(text.encode()).decode()
            with writing:
                old = json.loads(file.read_text())["metadata"] if file.exists() else {}
                if old.get("resourceVersion") != meta.get("resourceVersion"):
                    return self.answer(409, {"kind": "Status", "reason": "Conflict"})
                meta["resourceVersion"] = str(int(old.get("resourceVersion", 0)) + 1)
                file.parent.mkdir(parents=True, exist_ok=True)
                (directory / "written").write_text(json.dumps(new))
                (directory / "written").rename(file)
            self.answer(200, new)

        do_POST = do_PUT = write_secret

        def answer(self, status, body):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    (directory / "port").write_text(str(server.server_port))
    server.serve_forever()


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] in ("serve", "kube"):
        {"serve": serve, "kube": kube}[sys.argv[1]](pathlib.Path(sys.argv[2]))
    elif len(sys.argv) in (4, 5) and sys.argv[1] == "call":
        code, line = call_as_text(*sys.argv[2:])
        print(line, file=sys.stderr if code else sys.stdout)
        sys.exit(code)
    else:
        sys.exit(__doc__)
