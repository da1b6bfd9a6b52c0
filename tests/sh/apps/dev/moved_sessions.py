"""moved_sessions.py URL CASE: what becomes of an idle session when its database changes.
Each case begins on main. The branch `other` has a fourth order, and the test's other changes."""
import os
import select
import subprocess
import sys
import threading
import time

import psycopg

url = sys.argv[1]
COUNT = "select count(*) from orders"


def sh(command):
    subprocess.run(command, shell=True, check=True, stdout=subprocess.DEVNULL)


def session(*statements):
    s = psycopg.connect(url, sslmode="disable", autocommit=True, prepare_threshold=None)
    for sql in statements:
        s.execute(sql)
    return s


def expect(s, sql, wanted):
    got = s.execute(sql).fetchone()[0]
    assert got == wanted, f"{sql}: {got!r}, not {wanted!r}"


def expect_error(s, sql, text):
    result = s.pgconn.exec_(sql.encode())
    said = (result.error_message + s.pgconn.error_message).decode()
    assert text in said, f"{sql}: {said!r}"


def has_input(s, timeout=0):
    return bool(select.select([s.fileno()], [], [], timeout)[0])


def change(command, *sessions):
    """Wait until their backends have ended. None of them may have been sent anything."""
    pids = [s.execute("select pg_backend_pid()").fetchone()[0] for s in sessions]
    sh(command)
    while any(os.path.exists(f"/proc/{pid}") for pid in pids):
        time.sleep(0.02)
    assert not any(map(has_input, sessions)), "an idle session was sent something"


def switch(*sessions):
    change("git switch -q other", *sessions)


def settings():
    s = session("set work_mem = '7MB'", "set timezone = 'Asia/Tokyo'", """set "app".a = 'it''s'""",
                "select set_tenant()", "set client_encoding = latin1", "set app.b = 'é'",
                "set log_min_messages = error", "select current_setting('app.branch')")
    s.execute("select set_config(%s, %s, false)", ["app.c", "bound"])
    s.execute('set role "the app"')
    for branch, rows in ("other", 4), ("main", 3):
        change(f"git switch -q {branch}", s)
        expect(s, COUNT, rows)
    switch(s)
    for name, value in {"work_mem": "7MB", "timezone": "Asia/Tokyo", "app.a": "it's", "app.b": "é",
                        "app.c": "bound", "app.tenant": "7", "app.branch": "other",
                        "log_min_messages": "error", "role": "the app"}.items():
        expect(s, f"show {name}", value)


def prepared():
    s = session(f"prepare by_sql as {COUNT}", "prepare second as select 1; insert into log default values")
    s.pgconn.prepare(b"same", f"{COUNT} where id > $1".encode())
    s.pgconn.prepare(b"changed", b"select * from prices")
    switch(s)
    expect(s, "execute by_sql", 4)
    expect(s, "select count(*) from log", 0)
    assert s.pgconn.exec_prepared(b"same", [b"1"]).get_value(0, 0) == b"3"
    expect_error(s, "execute changed", "doesn't fit")


def transactions():
    goes_on, commits = (session("begin", f"insert into orders values ({n})") for n in (20, 21))
    switch(goes_on, commits)
    expect_error(goes_on, "insert into orders values (22)", "rolled back")
    expect_error(goes_on, "insert into orders values (23)", "transaction is aborted")
    goes_on.execute("rollback")
    expect_error(commits, "commit", "rolled back")
    expect(commits, COUNT, 4)
    sh("git switch -q main")
    expect(goes_on, COUNT, 3)


def losses():
    sessions = {"temporary tables": session("create temp table orders ()"),
                "advisory locks": session("select pg_advisory_lock(1)"),
                "cursors": session("declare c cursor with hold for select 1"),
                "other OIDs": session("select 'mood'::regtype::oid")}
    switch(*sessions.values())
    for why, s in sessions.items():
        expect_error(s, "delete from orders", why)
    expect(session(), COUNT, 4)


def listening():
    listener, sender = session('listen "Jobs"'), session()
    sh("git switch -q other")
    sender.execute("""notify "Jobs", 'first'""")
    assert next(listener.notifies()).payload == "first"


def cancelling():
    s = session()
    switch(s)
    expect(s, COUNT, 4)
    threading.Timer(0.5, s.cancel).start()
    try:
        s.execute("select pg_sleep(30)")
    except psycopg.errors.QueryCanceled:
        return
    raise AssertionError("not cancelled")


def copying():
    s = session()
    s.pgconn.exec_params(b"copy log from stdin", None)
    s.pgconn.put_copy_end()
    while s.pgconn.get_result():
        pass
    switch(s)
    expect(s, COUNT, 4)


def commands():
    sh("git switch -qc brief")
    s = session("set work_mem = '7MB'", "delete from orders")
    for command, rows in (("pagefs dev stop brief", 0), ("git branch -m renamed", 0), ("pagefs dev reset", 3),
                          ("git switch -q other && git branch -qD renamed", 4)):
        change(command, s)
        expect(s, COUNT, rows)
    change("mv .git/HEAD .git/away", s)
    try:
        expect_error(s, COUNT, "git")
    finally:
        sh("mv .git/away .git/HEAD")
    expect(s, "show work_mem", "7MB")


def endings():
    terminated, s = session(), session()
    s.execute(f"select pg_terminate_backend({terminated.info.backend_pid})")
    assert has_input(terminated, 30), "Postgres' own notice is missing"
    postmaster = s.execute("select pg_read_file('postmaster.pid')").fetchone()[0].split()[0]
    change(f"kill -INT {postmaster}", s)
    expect(session(), COUNT, 3)
    assert not has_input(s)
    expect_error(s, COUNT, "its server has stopped")


sh("git switch -q main")
globals()[sys.argv[2]]()
