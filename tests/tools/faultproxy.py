#!/usr/bin/env python3
"""A proxy between a client and an object store that does harm to some of the requests.

    faultproxy.py LISTEN_PORT TARGET_HOST:PORT CONTROL_FILE

CONTROL_FILE says which harm: a line "KIND EVERY [METHOD]", read again for each request; nothing in
it, or no file: none. One request of EVERY is hit, at random; METHOD is GET, PUT, ... or any.

    refuse         the connection is closed before the request is read
    cut-request    ... when half of the request was passed on
    cut-reply      ... when half of the reply was passed back
    lose-reply     the store has done it, the client hears nothing
    500, 503, 429  an answer of that status; the store hears nothing
    late-500       the same, but the store has done it
    hang           nothing comes back, for as long as the client waits
    trickle        the reply comes a few bytes at a time
    short          the reply's body ends early, its length says so not
    short-length   the reply's body ends early, and its length is the shorter
    flip           a bit of the reply's body is another
    flip-request   a bit of the request's body is another
    duplicate      the store gets the request twice
    html           a web page that greets the client, with status 200
    unconditional  the store doesn't get the request's conditions

It prints "ready" when it listens, and on SIGTERM how often it did harm.
"""

import asyncio
import random
import re
import signal
import sys

HIT = 0
SEEN = 0


def plan(path, method):
    """The harm for this request, or None."""
    try:
        with open(path, encoding="ascii") as f:
            words = f.read().split()
    except FileNotFoundError:
        return None
    if len(words) < 2 or (len(words) > 2 and words[2] != method):
        return None
    return words[0] if random.randrange(int(words[1])) == 0 else None


async def read_head(reader):
    """The lines up to the empty one, or None at the end."""
    try:
        return await reader.readuntil(b"\r\n\r\n")
    except (asyncio.IncompleteReadError, ConnectionError):
        return None


def header(head, name):
    for line in head.split(b"\r\n")[1:]:
        key, _, value = line.partition(b":")
        if key.strip().lower() == name:
            return value.strip()
    return None


async def read_body(reader, head, none):
    """The body as it is on the wire."""
    if none:
        return b""
    if header(head, b"transfer-encoding") == b"chunked":
        body = b""
        while True:
            line = await reader.readuntil(b"\r\n")
            size = int(line.split(b";")[0], 16)
            body += line + await reader.readexactly(size + 2)
            if size == 0:
                return body
    return await reader.readexactly(int(header(head, b"content-length") or 0))


def flipped(data):
    if not data:
        return data
    at = random.randrange(len(data))
    return data[:at] + bytes([data[at] ^ (1 << random.randrange(8))]) + data[at + 1 :]


def made_up(status, text, kind=b"application/xml"):
    return b"HTTP/1.1 %d Made up\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n" % (
        status,
        kind,
        len(text),
    ) + text


async def ask(target, head, body):
    """The store's reply: head and body."""
    reader, writer = await asyncio.open_connection(*target)
    try:
        writer.write(head + body)
        await writer.drain()
        reply = await read_head(reader)
        while reply and reply.split(b" ")[1] == b"100":
            reply = await read_head(reader)
        if reply is None:
            raise ConnectionError("the store has closed the connection")
        none = head.startswith(b"HEAD ") or reply.split(b" ")[1] in (b"204", b"304")
        return reply, await read_body(reader, reply, none)
    finally:
        writer.close()


async def harm(kind, target, head, body, writer):
    """Answer the request with that harm; False: the connection is to be closed."""
    if kind == "cut-request":
        _, to = await asyncio.open_connection(*target)
        to.write((head + body)[: (len(head) + len(body)) // 2 + len(head) // 4])
        await to.drain()
        to.close()
        return False
    if kind in ("500", "503", "429"):
        writer.write(made_up(int(kind), b"<Error><Code>SlowDown</Code></Error>"))
        return False
    if kind == "html":
        writer.write(made_up(200, b"<html><body>Welcome</body></html>", b"text/html"))
        return False
    if kind == "hang":
        await asyncio.sleep(3600)
        return False
    if kind == "unconditional":
        head = re.sub(rb"(?im)^(x-goog-)?if-.*\n", b"", head)
    if kind == "flip-request":
        body = flipped(body)
    reply, reply_body = await ask(target, head, body)
    if kind == "duplicate":
        reply, reply_body = await ask(target, head, body)
    if kind == "lose-reply":
        return False
    if kind == "late-500":
        writer.write(made_up(500, b""))
        return False
    if kind == "cut-reply":
        whole = reply + reply_body
        writer.write(whole[: len(whole) // 2])
        return False
    if kind == "short" and reply_body:
        writer.write(reply + reply_body[: len(reply_body) // 2])
        return False
    if kind == "short-length" and reply_body and header(reply, b"content-length"):
        half = reply_body[: len(reply_body) // 2]
        old = b"%d" % len(reply_body)
        lines = reply.split(b"\r\n")
        for i, line in enumerate(lines):
            if line.lower().startswith(b"content-length:"):
                lines[i] = line.replace(old, b"%d" % len(half))
        writer.write(b"\r\n".join(lines) + half)
        return True
    if kind == "flip":
        reply_body = flipped(reply_body)
    if kind == "trickle":
        whole = reply + reply_body
        for i in range(0, len(whole), 16):
            writer.write(whole[i : i + 16])
            await writer.drain()
            await asyncio.sleep(0.05)
        return True
    writer.write(reply + reply_body)
    return True


async def serve(reader, writer, target, control):
    global HIT, SEEN
    try:
        while True:
            kind = plan(control, "")
            if kind == "refuse":
                SEEN, HIT = SEEN + 1, HIT + 1
                break
            head = await read_head(reader)
            if head is None:
                break
            body = await read_body(reader, head, False)
            kind = plan(control, head.split(b" ")[0].decode())
            kind = None if kind == "refuse" else kind
            SEEN, HIT = SEEN + 1, HIT + (kind is not None)
            if not await harm(kind, target, head, body, writer):
                break
            await writer.drain()
    except (ConnectionError, asyncio.IncompleteReadError, asyncio.CancelledError):
        pass
    finally:
        writer.close()


async def main():
    port, target, control = sys.argv[1:4]
    host, _, target_port = target.rpartition(":")
    server = await asyncio.start_server(
        lambda r, w: serve(r, w, (host, int(target_port)), control),
        "127.0.0.1",
        int(port),
        limit=1 << 24,
    )
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    print("ready", flush=True)
    await stop.wait()
    server.close()
    print(f"harmed {HIT} of {SEEN}", flush=True)


asyncio.run(main())
