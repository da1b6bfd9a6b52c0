"""The oracle for a rehearsal's locks. Each form of DDL has a schema of its own.

    schema        print the SQL that makes them
    migrate       run each form: once rolled back, and once committed in one of several ways
    check REPORT  run each on the original, and try what a second session can do meanwhile
"""
import json
import re
import sys
import threading

import psycopg

TABLES = {
    "t": "create table @.t (id int not null, a int, b varchar(20), r int);"
    "insert into @.t select n, n, 'b', 1 from generate_series(1, 20) n",
    "r": "create table @.r (id int primary key); insert into @.r values (1)",
    "i": "create unique index i on @.t (gate(id))",
    "u": "create unique index u on @.t (id)",
    "c": "alter table @.t add constraint c check (a > 0) not valid",
    "f": "alter table @.t add constraint f foreign key (r) references @.r not valid",
    "p": "create table @.p (like @.t) partition by range (id)",
    "a": "alter table @.p attach partition @.t for values from (0) to (99)",
    "v": "create view @.v as select * from @.t",
    "m": "create materialized view @.m as select id from @.t; create unique index on @.m (id)",
    "g": "create trigger g before insert on @.t execute function nothing()",
}

# What each needs beside @.t, and its SQL.
FORMS = [line.split("|") for line in """\
|alter table @.t add c int
|alter table @.t add c int not null default 1
|alter table @.t add c float default random()
|alter table @.t add c serial
|alter table @.t add c int generated always as (a + 1) stored
r|alter table @.t add c int references @.r
|alter table @.t drop a
|alter table @.t rename a to c
|alter table @.t rename to renamed
|alter table @.t alter a type bigint
|alter table @.t alter b type varchar(40)
|alter table @.t alter b type varchar(10)
|alter table @.t alter a set default 1
|alter table @.t alter a set not null
|alter table @.t alter id drop not null
|alter table @.t alter a set statistics 500
|alter table @.t alter b set storage external
|alter table @.t add check (a > 0)
|alter table @.t add check (a > 0) not valid
c|alter table @.t validate constraint c
c|alter table @.t drop constraint c
r|alter table @.t add foreign key (r) references @.r
r|alter table @.t add foreign key (r) references @.r not valid
rf|alter table @.t validate constraint f
rf|alter table @.t drop constraint f
|alter table @.t add primary key (id)
|alter table @.t add unique (a)
u|alter table @.t add primary key using index u
|alter table @.t set (fillfactor = 70)
|alter table @.t set unlogged
|alter table @.t enable row level security
|alter table @.t replica identity full
g|alter table @.t disable trigger g
p|alter table @.p attach partition @.t for values from (0) to (99)
pa|alter table @.p detach partition @.t
p|create table @.new partition of @.p default
r|create table @.new (r int references @.r)
|create index on @.t (a)
u|drop index @.u
u|reindex index @.u
u|alter index @.u rename to renamed
u|cluster @.t using u
|create trigger g before insert on @.t execute function nothing()
g|drop trigger g on @.t
|create policy p on @.t using (true)
|create statistics @.s on a, b from @.t
|comment on table @.t is 'a; comment'
|grant select on @.t to public
|analyze @.t
|truncate @.t
rf|drop table @.t
v|create or replace view @.v as select *, 1 as one from @.t
m|refresh materialized view @.m
|update @.t set a = 0 where id = 1
|create index concurrently on @.t (gate(a))
i|reindex index concurrently @.i
i|vacuum full @.t""".splitlines()]

FUNCTIONS = """
create function nothing() returns trigger language plpgsql as 'begin return new; end';
-- Whoever builds an index on it waits while the oracle has the advisory lock.
create function gate(n int) returns int immutable language plpgsql
    as 'begin perform pg_advisory_xact_lock_shared(1); return n; end';
"""


def each_form():
    for number, (needs, sql) in enumerate(FORMS):
        yield f"s{number}", needs, sql.replace("@", f"s{number}")


def commits_by_itself(sql):
    return re.search("concurrently|vacuum", sql)


def schema():
    print(FUNCTIONS)
    for name, needs, _ in each_form():
        print(f"create schema {name};", *(TABLES[n].replace("@", name) + ";" for n in "t" + needs))


def in_pipeline(db, sql):
    with db.pipeline():
        db.execute("select 1")
        db.execute(sql)


WAYS = [
    lambda db, sql: db.execute(sql),
    lambda db, sql: db.execute(sql, prepare=True),
    lambda db, sql: db.execute(f"select 1; {sql}; select 2"),
    lambda db, sql: db.execute(f"do $$ begin {sql}; end $$"),
    in_pipeline,
]


def migrate():
    connections = [psycopg.connect(autocommit=True) for _ in range(2)]
    for number, (_, _, sql) in enumerate(each_form()):
        if commits_by_itself(sql):
            WAYS[number % 2](connections[0], sql)
            continue
        with connections[0].transaction(force_rollback=True):
            connections[0].execute(sql)
        WAYS[number % len(WAYS)](connections[1], sql)


def is_blocked(db, sql):
    try:
        db.execute(sql)
    except psycopg.errors.LockNotAvailable:
        return True
    except psycopg.errors.WrongObjectType:  # a materialized view is locked first
        pass
    return False


def files(db, name):
    return dict(db.execute("select oid::int, relfilenode from pg_class where relkind in ('r', 'm') "
                           "and relnamespace = %s::regnamespace", [name]).fetchall())


def try_tables(other, tables):
    found = {}
    for table in tables.values():
        if is_blocked(other, f"select from only {table}"):
            found[table] = "reads and writes"
        elif is_blocked(other, f"delete from only {table} where false"):
            found[table] = "writes"
    return found


def truth(db, other, name, sql):
    """What is blocked, by table; and the tables that get a new file."""
    tables = dict(other.execute("select oid::int, oid::regclass::text from pg_class where "
                                "relkind in ('r', 'p', 'v', 'm') and "
                                "relnamespace = %s::regnamespace", [name]).fetchall())
    before = files(db, name)
    if commits_by_itself(sql):
        other.execute("select pg_advisory_lock(1)")
        runner = threading.Thread(target=db.execute, args=[sql])
        runner.start()
        while not other.execute("select 1 from pg_locks where not granted").fetchone():
            pass
        blocked = try_tables(other, tables)
        other.execute("select pg_advisory_unlock(1)")
        runner.join()
        after = files(db, name)
    else:
        with db.transaction(force_rollback=True):
            db.execute(sql)
            blocked, after = try_tables(other, tables), files(db, name)
    return blocked, {tables[oid] for oid in before if after.get(oid, before[oid]) != before[oid]}


def reported(transaction):
    effects = [e for statement in transaction["statements"] for e in statement["tables"]]
    return ({lock["table"]: lock["blocks"] for lock in transaction["locks"]
             if lock["blocks_writes_ns"]},
            {e["table"] for e in effects if e.get("rewritten") or e.get("truncated")})


def check(path):
    with open(path, encoding="utf-8") as file:
        transactions = json.load(file)["transactions"]
    db, other = (psycopg.connect(autocommit=True, prepare_threshold=None) for _ in range(2))
    other.execute("set lock_timeout = 1")
    wrong = 0
    for name, _, sql in each_form():
        expected, alone = truth(db, other, name, sql), commits_by_itself(sql)
        runs = [t for t in transactions if any(sql in s["sql"] for s in t["statements"])]
        is_exact = all(s["exact"] for t in runs for s in t["statements"])
        found = [reported(t) for t in runs]
        if found != [expected] * (1 if alone else 2) or is_exact == bool(alone) or \
                not all(t["locks"] or not expected[0] and not alone for t in runs):
            print(f"{sql}: {expected}, but reported {found}, exact: {is_exact}")
            wrong += 1
    print(f"{len(FORMS) - wrong} forms agree")


if __name__ == "__main__":
    {"schema": schema, "migrate": migrate, "check": check}[sys.argv[1]](*sys.argv[2:])
