"""The mistakes. Each function gets a Site; other work follows it, and goes on during the undo."""

import json
import tempfile

from django.core.management import call_command
from django.db import connection, migrations, models
from django.db.models import F

from forum import requests


def script_saves_every_topic(site):
    with site.mistake():
        for topic in site.Topic.objects.all():
            topic.status, topic.body = "spam", requests.long_text("spam")
            topic.save()


def bad_deploy_deletes_posts(site):
    since = site.point()
    for post in site.Post.objects.order_by("id")[:4]:
        with site.mistake():
            site.Topic.objects.filter(pk=post.topic_id).update(replies=F("replies") - 1)
            post.delete()
        site.serve(requests.reply, title=post.topic.title)
        site.work()
    site.choice = [*site.span(since), "--touching", "forum_post", "--kind", "delete"]


def flush(site):
    since = site.point()
    call_command("flush", interactive=False)
    site.choice = site.span(since)


def rename_by_drop_and_add(site):
    teaser = models.CharField(max_length=50, default="")
    site.migrate(migrations.RemoveField("topic", "summary"),
                 migrations.AddField("topic", "teaser", teaser))
    site.Topic.objects.filter(title=site.pick("Topic", "title")).update(teaser="worth keeping")
    site.set_aside = "worth keeping"


def update_without_where(site):
    with site.mistake():
        site.Topic.objects.update(status="closed", bounty=0)


def passwords_reset(site):
    with site.mistake():
        site.User.objects.update(password="!", is_active=False)


def counter_zeroed(site):
    with site.mistake():
        site.Topic.objects.update(views=0)


def user_deleted(site):
    with site.mistake():
        site.Topic.objects.earliest("id").author.delete()


def posts_purged(site):
    with site.mistake():
        site.Post.objects.all().delete()
        site.Topic.objects.update(replies=0)


def watchers_cleared(site):
    with site.mistake():
        site.Topic.watchers.through.objects.all().delete()


def audit_log_pruned(site):
    with site.mistake():
        site.LogEntry.objects.all().delete()


def import_ran_twice(site):
    with site.mistake():
        for post in site.Post.objects.all():
            post.pk = None
            post.save()
        site.Topic.objects.update(replies=F("replies") * 2)


def fixtures_loaded(site):
    fields = {"username": "fixture", "password": "test"}
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file, site.mistake():
        json.dump([{"model": "auth.user", "pk": 1, "fields": fields}], file)
        file.flush()
        site.User.objects.all().delete()
        call_command("loaddata", file.name, verbosity=0)


def schema_reset(site):
    since = site.point()
    for statement in "drop schema public cascade", "create schema public":
        connection.cursor().execute(statement)
    site.install()
    site.choice = site.span(since)


def field_removed(site):
    site.migrate(migrations.RemoveField("topic", "link"))


def field_narrowed(site):
    site.migrate(migrations.AlterField("topic", "bounty", models.IntegerField(default=0)))


def model_deleted(site):
    site.migrate(migrations.DeleteModel("post"))


def two_migrations(site):
    site.migrate(migrations.RemoveField("topic", "link"))
    site.work()
    site.migrate(migrations.RemoveField("topic", "summary"))


ALL = [script_saves_every_topic, bad_deploy_deletes_posts, flush, rename_by_drop_and_add,
       update_without_where, passwords_reset, counter_zeroed, user_deleted, posts_purged,
       watchers_cleared, audit_log_pruned, import_ran_twice, fixtures_loaded, schema_reset,
       field_removed, field_narrowed, model_deleted, two_migrations]
