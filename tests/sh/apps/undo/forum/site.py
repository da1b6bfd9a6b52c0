"""The forum on two databases: `real`, and `spared`, which gets all requests but no mistake."""

import contextlib
import datetime
import os
import random
import subprocess

from django.apps import apps
from django.contrib.contenttypes.models import ContentType
from django.core.exceptions import FieldDoesNotExist
from django.core.management import call_command
from django.db import connection, migrations, transaction
from django.db.migrations.recorder import MigrationRecorder
from django.db.migrations.state import ProjectState
from django.utils import timezone

from forum import requests

APPS = {"User": "auth", "LogEntry": "admin", "Topic": "forum", "Post": "forum"}
SESSIONS = {}


def use(database):
    """Switch Django's connection. Sessions stay open, since that happens for each request."""
    SESSIONS[connection.settings_dict["NAME"]] = connection.connection
    connection.settings_dict["NAME"] = database
    connection.connection = SESSIONS.pop(database, None)


def query(text):
    with connection.cursor() as cursor:
        cursor.execute(text)
        return cursor.fetchall() if cursor.description else None


def create(database, template):
    use("postgres")
    for name in database, template:
        if SESSIONS.get(name):
            SESSIONS.pop(name).close()
    query(f'drop database if exists "{database}"')
    query(f'create database "{database}" template "{template}"')


def state(database):
    """The schema without the order of columns, and the rows with their parents in place of ids."""
    use(database)
    dump = subprocess.check_output(
        [os.environ["PGBIN"] + "/pg_dump", "-s", "-T", "undo_*", database], text=True
    )
    lines = [line.rstrip(",") for line in dump.splitlines() if "restrict " not in line]
    tables = {
        name: {row["id"]: row for (row,) in query(f"select to_json(t) from {name} t")}
        for name in connection.introspection.table_names() if not name.startswith("undo_")
    }
    parents = {t: connection.introspection.get_relations(connection.cursor(), t) for t in tables}

    def show(table, row):
        return {
            column: hash(str(show(parent, tables[parent][value]))) if parent and value else value
            for column, value in sorted(row.items()) if column != "id"
            for _, parent in [parents[table].get(column, (None, None))]
        }

    return lines + [f"{t} {show(t, row)}" for t, rows in tables.items() for row in rows.values()]


class Models:
    """The models of a deployment as attributes."""

    registry = apps

    def __getattr__(self, name):
        return self.registry.get_model(APPS[name], name)


class Request(Models):
    def __init__(self, number, username, title):
        self.number, self.word = number, f"w{number}"
        self.user = lambda: self.User.objects.get(username=username)
        self.topic = lambda: self.Topic.objects.get(title=title)


class Site(Models):
    requests_served = 0

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.deployed = ProjectState.from_apps(apps)
        self.choice = []  # the arguments of undo
        self.set_aside = None  # a value that must end up in the side table

    @staticmethod
    def install():
        ContentType.objects.clear_cache()
        call_command("migrate", verbosity=0)
        call_command("migrate", run_syncdb=True, verbosity=0)

    def pick(self, model, field):
        names = getattr(self, model).objects.values_list(field, flat=True)
        return self.random.choice(sorted(n for n in names if n.startswith("w")) or [None])

    @staticmethod
    def tick():
        """Time stands still during a request, so that both databases get the same."""
        Site.requests_served += 1
        timezone.now = lambda: datetime.datetime(2020, 1, 1) + datetime.timedelta(
            seconds=Site.requests_served
        )
        return Site.requests_served

    def request(self, title=None):
        title = title or self.pick("Topic", "title")
        return Request(self.tick(), self.pick("User", "username"), title)

    def serve(self, action, title=None):
        request = self.request(title)
        request.registry = self.registry
        try:
            with transaction.atomic():
                action(request)
        except (LookupError, FieldDoesNotExist):
            if self.registry is apps:
                raise
            return  # the bad deployment lacks this feature
        use("spared")
        request.registry = apps
        action(request)
        use("real")

    def work(self):
        for action in requests.USUAL + self.random.choices(requests.USUAL, k=5):
            self.serve(action)

    @contextlib.contextmanager
    def mistake(self):
        self.tick()
        with transaction.atomic():
            self.choice.append(str(query("select txid_current()")[0][0]))
            yield

    def migrate(self, *operations):
        migration = migrations.Migration(f"m{self.tick()}", "forum")
        migration.operations = operations
        with self.mistake(), connection.schema_editor(atomic=False) as editor:
            self.deployed = migration.apply(self.deployed, editor)
            MigrationRecorder(connection).record_applied("forum", migration.name)
        self.registry = self.deployed.apps

    @staticmethod
    def point():
        return "xid:%d" % query("select txid_current() from pg_am limit 1 for key share")[0]

    def span(self, since):
        return ["--since", since, "--until", self.point(), "--database", "real"]
