"""Generates rows for rehearse_histories.t from the catalog of the database in DATABASE_URL.

    histories_data.py fill APP STEP     load the tables that are new, then vacuum and analyze
    histories_data.py write APP STEP    act as the application: a few small writes to each table

STEP counts the application's migrations from 1, and names the one that comes next. Each value is
an SQL expression of the row's number, n, so every replay has the same data.
The labels in histories_labels.tsv depend on the sizes and values here.
"""
import os
import re
import sys
from dataclasses import dataclass
from typing import Any

import psycopg

Connection = psycopg.Connection[tuple[Any, ...]]

DEFAULT_ROWS = 50
INSERTS_PER_STEP = 2
FIRST_RECENT_ROW = 100_000  # above the numbers of all loaded rows
TOOL_TABLES = {"alembic_version", "migrations", "migrations_state"}


@dataclass(frozen=True)
class Application:
    rows: dict[str, int]  # by table, where it isn't DEFAULT_ROWS
    values: dict[str, str]  # by TABLE.COLUMN, where a migration interprets the value
    append_only: set[str]
    first_step: dict[str, int]  # tables that stay empty until a later migration has filled them


APPLICATIONS = {
    "mlflow": Application(
        rows={"runs": 20_000, "metrics": 40_000, "params": 20_000, "tags": 20_000,
              "trace_info": 20_000, "trace_tags": 20_000},
        values={
            "metrics.key": "'loss'",
            "metrics.is_nan": "false",
            # A migration copies users to tags, one run at a time.
            "runs.user_id": "case when n <= 200 then 'user-' || n end",
        },
        append_only={"metrics", "params"},
        first_step={},
    ),
    "unleash": Application(
        rows={"events": 30_000, "client_metrics": 20_000, "client_instances": 20_000,
              "features": 500, "projects": 10},
        values={
            "events.type": f"""case when n >= {FIRST_RECENT_ROW} then 'feature-updated'
                when n % 100 = 1 then 'feature-revive' when n % 100 = 2 then 'feature-archive'
                when n % 100 = 3 then 'application-created' else 'feature-updated' end""",
            "features.enabled": "n % 2",
            "features.archived": "n % 2",
            "features.project": "'default'",
            "features.strategies": """'[{"name": "default", "parameters": {}}]'""",
            "strategies.name": "case n when 1 then 'gradualRolloutRandom' else 's' || n end",
            "strategies.built_in": "0",
            "strategies.parameters_template": "json_build_object('parameter' || n, 'string')",
            "settings.name": "case n when 1 then 'unleash.enterprise.api.keys' else 's' || n end",
            "settings.content": """json_build_object('keys', json_build_array(json_build_object(
                'key', 'key-' || n, 'username', 'client', 'priviliges', array['CLIENT'])))""",
            "users.email": "case n % 10 when 0 then 'User' else 'user' end || n || '@example.com'",
            "users.permissions": """'["CREATE_FEATURE"]'""",
        },
        append_only={"events", "client_metrics"},
        first_step={"feature_strategies": 62, "feature_environments": 62},
    ),
}

# Parents are created before their children, so the order of OIDs suits the foreign keys.
TABLES = """
    select relname from pg_class
    where relkind = 'r' and relnamespace = 'public'::regnamespace order by oid"""

COLUMNS = """
    select attname, format_type(atttypid, atttypmod),
        exists (select from pg_index where indrelid = attrelid and indisunique
                and attnum = any (indkey)),
        (select min(pg_get_constraintdef(oid)) from pg_constraint
         where conrelid = attrelid and contype = 'c' and conkey = array[attnum])
    from pg_attribute
    where attrelid = %(table)s::text::regclass and attnum > 0 and not attisdropped
        and attgenerated = '' and pg_get_serial_sequence(%(table)s::text, attname) is null
    order by attnum"""

FOREIGN_KEYS = """
    select confrelid::regclass::text, array_agg(child.attname::text),
        array_agg(parent.attname::text)
    from pg_constraint k cross join unnest(conkey, confkey) as pair (child_number, parent_number)
    join pg_attribute child on (child.attrelid, child.attnum) = (conrelid, child_number)
    join pg_attribute parent on (parent.attrelid, parent.attnum) = (confrelid, parent_number)
    where conrelid = %(table)s::text::regclass and contype = 'f'
    group by k.oid, confrelid order by k.oid"""


def value_of_type(column: str, sql_type: str, check: str | None) -> str:
    if check:
        choices = re.findall(r"'[^']*'", check)
        return f"(array[{', '.join(choices)}])[1 + n % {len(choices)}]"
    if sql_type in ("integer", "bigint"):
        return "n"
    if sql_type == "double precision":
        return "n / 8.0"
    if sql_type == "boolean":
        return "n % 2 = 0"
    if sql_type.startswith("timestamp"):
        return "timestamp '2020-01-01' + n * interval '1 minute'"
    if sql_type.startswith("json"):
        return "json_build_object('n', n)"
    return f"'{column[:12]}-' || n"


class Table:
    """Builds the statements for one table, as its columns are now."""

    def __init__(self, db: Connection, app: Application, name: str) -> None:
        self.name = name
        self.values: dict[str, str] = {}  # by column
        self.joins: list[str] = []  # each picks row n's parent for one foreign key
        self.updatable: list[str] = []  # the columns outside of all keys

        references: dict[str, str] = {}
        for parent, columns, targets in db.execute(FOREIGN_KEYS, {"table": name}).fetchall():
            alias = f"parent{len(self.joins)}"
            key = ", ".join(f'"{target}"' for target in targets)
            self.joins.append(f"""
                join (select {key}, row_number() over (order by {key}) - 1 as place from {parent})
                {alias} on {alias}.place = n % (select count(*) from {parent})""")
            for column, target in zip(columns, targets):
                references[column] = f'{alias}."{target}"'

        for column, sql_type, is_key, check in db.execute(COLUMNS, {"table": name}).fetchall():
            value = references.get(column) or app.values.get(f"{name}.{column}")
            self.values[column] = f"({value or value_of_type(column, sql_type, check)})::{sql_type}"
            if not is_key and column not in references:
                self.updatable.append(column)

    def insert(self, first: int, last: int) -> str:
        columns = ", ".join(f'"{column}"' for column in self.values)
        return f"""
            insert into {self.name} ({columns}) select {', '.join(self.values.values())}
            from generate_series({first}, {last}) n {' '.join(self.joins)}
            order by n.n on conflict do nothing"""

    def update(self, ctid: str, n: int) -> str:
        """Gives the row at ctid the values of row n, except for its keys."""
        changes = ", ".join(f'"{column}" = {self.values[column]}' for column in self.updatable)
        return f"update {self.name} set {changes} from (select {n} as n) n where ctid = '{ctid}'"


def fill(db: Connection, app: Application, names: list[str]) -> None:
    for name in names:
        rows = app.rows.get(name, DEFAULT_ROWS)
        # A new table may already have a few rows from its migration.
        (present,) = db.execute(f"select count(*) from {name}").fetchall()[0]
        if present < rows / 2:
            db.execute(Table(db, app, name).insert(1, rows))
            db.execute(f"analyze {name}")  # for the joins of its children
    db.execute(f"vacuum analyze {', '.join(names)}")


def write(db: Connection, app: Application, names: list[str], step: int) -> None:
    """Inserts rows and updates them, each statement in a transaction of its own."""
    first = FIRST_RECENT_ROW + step * 10
    for name in names:
        table = Table(db, app, name)
        for n in range(first, first + INSERTS_PER_STEP):
            for (ctid,) in db.execute(table.insert(n, n) + " returning ctid::text").fetchall():
                if table.updatable and name not in app.append_only:
                    db.execute(table.update(ctid, n + 5))


def main(action: str, app: Application, step: int) -> None:
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
        names = [name for (name,) in db.execute(TABLES).fetchall()
                 if name not in TOOL_TABLES and step >= app.first_step.get(name, 0)]
        if action == "fill":
            fill(db, app, names)
        else:
            write(db, app, names, step)


if __name__ == "__main__":
    main(sys.argv[1], APPLICATIONS[sys.argv[2]], int(sys.argv[3]))
