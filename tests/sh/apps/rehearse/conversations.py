"""Speaks Postgres' protocol to the server in the environment, and writes each answer to a file."""
import os
import socket
import ssl
import struct
import sys


def message(kind, *parts):
    body = b"".join(p.encode() + b"\0" if isinstance(p, str) else p for p in parts)
    return kind.encode() + struct.pack("!I", len(body) + 4) + body


def query(sql):
    return message("Q", sql)


def parse(sql, name=""):
    return message("P", name, sql, bytes(2))


def bind(name="", portal=""):
    return message("B", portal, name, bytes(6))


def execute(portal="", rows=0):
    return message("E", portal, struct.pack("!I", rows))


def run(sql):
    return parse(sql) + bind() + execute()


SYNC, FLUSH, DONE = message("S"), message("H"), message("c")
STATE = query("select array(select n from c order by n), current_setting('work_mem')")
COMMITS = "begin insert into c values (20); commit; delete from c where n = 20; end"

# What is sent, and the type of the last answer if that isn't ReadyForQuery.
STEPS = [
    query("create table c (n int unique deferrable initially deferred)"),
    query(""), query(" ; -- nothing"), query("select 1 as a, 'b;' as b;;"), query("selec"),
    query("show TimeZone; show application_name; show statement_timeout"),
    query("insert into c values (1); insert into c values (2) returning n"),
    query("insert into c values (3); select 1 / 0; insert into c values (4)"),
    query("insert into c values (1)"), query("select 1; insert into c values (1)"),
    query("insert into c values (5); begin; insert into c values (6)"), query("rollback"),
    query("begin; insert into c values (7); commit; insert into c values (8); select 1 / 0"),
    query("insert into c values (9); savepoint s"), STATE,
    query("lock c; set local work_mem = '7MB'; show work_mem"), query("lock c"), STATE,
    query("select 1; create index concurrently on c (n)"),
    query("create index concurrently on c (n)"), query("vacuum c"),
    query("begin"), query("lock c"), query("set transaction isolation level serializable"),
    query("savepoint s"), query("select 1 / 0"), query("select 1"), query("rollback to s"),
    query("insert into c values (10)"), query("commit and chain"),
    query("set transaction isolation level repeatable read"), query("commit"),
    query("do $$ begin raise notice 'a; notice'; end $$"), query(f"do $$ {COMMITS} $$"),
    query(f"create procedure p() language plpgsql as $x$ {COMMITS} $x$; /* ; /* ; */ */ select 1"),
    query("call p()"),
    query("create function f() returns int begin atomic select case when true then 1 end; "
          "select 2; end; select f(), E'\\';'"),
    query("set standard_conforming_strings = off; set escape_string_warning = off"),
    query("select '\\';'; select 2"), query("reset all"), query("listen x; notify x"),
    (query("copy c from stdin"), "G"), message("d", b"11\n") + DONE,
    (query("select 1; copy c from stdin; select 2"), "G"), message("d", b"x\n") + DONE,
    (run("copy c from stdin") + SYNC, "G"), message("d", b"12\n") + DONE + SYNC,
    query("copy c to stdout"),
    run("insert into c values (13)") + run("select 1 / 0") + run("select 3") + SYNC,
    run("insert into c values (14)") + run("do $$ begin end $$") + SYNC,
    run("create index concurrently on c (n)") + run("vacuum c") + SYNC,
    run("insert into c values (15)") + run("vacuum c") + SYNC,
    run("begin") + run("insert into c values (16)") + run("commit") + run("vacuum c") + SYNC,
    parse("select n from c order by n") + message("D", "S") + SYNC,
    (bind() + execute(rows=1) + FLUSH, "s"), execute(rows=1) + execute() + SYNC,
    bind() + execute() + SYNC,
    (parse("selec", "bad") + FLUSH, "E"), bind("bad") + execute() + SYNC,
    run("") + SYNC, query("select count(*) from pg_prepared_statements"), query("discard all"),
    query("declare b binary cursor with hold for select 7"), query("fetch b"),
    query("select name from pg_cursors"), query("close b"),
    query("explain (generic_plan, costs off) select $1::int"), query("delete from c where n = $1"),
    query("prepare q as select $1::int"), query("execute q (1)"),
    query("comment on table c is 'x'"), bind() + execute() + SYNC,
    parse("selec") + query("insert into c values (30)") + SYNC,
    parse("select 1") + message("D", "S") + query("select 2"),
    query("insert into c values (31); commit; selec"), query("select 1; select 'open"),
    query("begin"), query("set transaction isolation level serializable; savepoint s"),
    query("select 1; selec"), query("rollback; selec"), query("rollback to s; select 1"),
    query("commit"), query("set client_encoding = sjis"),
    query("select E'\u8868', ';'; select '\uff71', ';'\0".encode("sjis")),
    query("reset client_encoding"), query(f"select md5('{'x' * 100000}'), repeat('y', 100000)"),
    STATE,
]


def encrypted(connection, negotiation):
    if negotiation != "direct":
        connection.sendall(message("", struct.pack("!HH", 1234, 5679)))
        assert connection.recv(1) == b"S"
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["postgresql"])
    return context.wrap_socket(connection)


def connect():
    host, port = os.environ["PGHOST"], int(os.environ["PGPORT"])
    if not host.startswith("/"):
        connection = socket.create_connection((host, port), timeout=120)
        return encrypted(connection, sys.argv[2]) if sys.argv[2:] else connection
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(f"{host}/.s.PGSQL.{port}")
    return connection


def answers(stream, last):
    kind = None
    while kind != last:
        head = stream.read(5)
        kind, body = chr(head[0]), stream.read(struct.unpack("!I", head[1:])[0] - 4)
        yield kind, body


def comparable(kind, body):
    """Without what differs between any two servers, and without places in the source."""
    if kind in "EN":
        return [field for field in body.split(b"\0") if field[:1] in (b"C", b"M")]
    if kind == "T":
        return body.split(b"\0")[1]
    return body[4:] if kind == "A" else body


def main():
    connection = connect()
    stream = connection.makefile("rb")
    connection.sendall(message("", struct.pack("!I", 3 << 16), "user", os.environ["PGUSER"],
                               "database", os.environ["PGDATABASE"], "TimeZone", "Asia/Tokyo",
                               "_pq_.unknown", "1",
                               "application_name", "a b", "options", "-c statement_timeout=1h", ""))
    greeting = {}
    for kind, body in answers(stream, "Z"):
        if (kind, body) == ("R", struct.pack("!I", 3)):
            connection.sendall(message("p", os.environ["PGPASSWORD"]))
        greeting[kind] = body
    with open(sys.argv[1], "w", encoding="utf-8") as out:
        print(greeting.get("v"), file=out)
        for step in STEPS:
            sent, last = step if isinstance(step, tuple) else (step, "Z")
            connection.sendall(sent)
            print(sent, file=out)
            # A setting or a notification may come at any time.
            for kind, body in sorted(answers(stream, last), key=lambda m: m[0] in "SA"):
                print("   ", kind, comparable(kind, body), file=out)
        connection.sendall(query("DO $$ begin raise notice 'now'; perform pg_sleep(600); end $$"))
        list(answers(stream, "N"))
        connect().sendall(message("", struct.pack("!HH", 1234, 5678), greeting["K"]))
        print([comparable(*answer) for answer in answers(stream, "Z")], file=out)


main()
