"""Django migrates the database of the environment, and runs a test in one that it creates."""

import os
import sys

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.test import TestCase

settings.configure(
    SECRET_KEY="test",
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    DATABASES={
        "default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
    },
)
django.setup()


class Test(TestCase):
    fixtures = [sys.argv[1]]

    def test_extension_and_fixture(self):
        with connection.cursor() as cursor:
            cursor.execute("create extension if not exists pgrowlocks")
            cursor.execute("select name, user, current_database() from auth_group")
            self.assertEqual(cursor.fetchall(), [("staff", "app", "test_shop")])


call_command("migrate")
call_command("test", "__main__", interactive=False)
