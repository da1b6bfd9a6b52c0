"""django_forum.py plant | use: fill the forum with personal data, or work with its masked copy."""

import os
import sys

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="test",
    INSTALLED_APPS=[f"django.contrib.{a}" for a in ("contenttypes", "auth", "admin")] + ["forum"],
    DATABASES={
        "default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
    },
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
)
django.setup()

from django.contrib.admin.models import LogEntry
from django.contrib.auth import authenticate
from django.contrib.auth.models import Permission, User
from django.core.management import call_command
from forum import requests
from forum.models import Post, Topic
from forum.site import Request, Site


def plant():
    Site.install()
    for n in range(20):
        word = f"planted{n}"
        user = User.objects.create_user(word, f"{word}@mail.example", first_name=word)
        user.user_permissions.add(Permission.objects.get(codename="change_topic"))
        topic = Topic.objects.create(title=word, author=user, summary=word, body=user.email)
        Post.objects.create(topic=topic, author=user, text=f"Ask {word}")
        change = [{"added": {"name": "topic", "object": word}}]
        LogEntry.objects.log_action(user.pk, None, topic.pk, word, 1, change)


def use():
    call_command("migrate", check_unapplied=True, verbosity=0)
    assert Topic.objects.filter(status="open").count() == 20
    for user in User.objects.all():
        user.full_clean()
        assert user.has_perm("forum.change_topic")
    user.set_password("new")
    user.save()
    assert authenticate(username=user.username, password="new") == user
    assert all(entry.get_change_message() for entry in LogEntry.objects.all())
    for n, action in enumerate(requests.USUAL):
        action(Request(n, user.username, Topic.objects.first().title))
    print("it works")


{"plant": plant, "use": use}[sys.argv[1]]()
