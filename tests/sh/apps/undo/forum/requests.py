"""What the forum's users do. `r` has the deployed models, a user, a topic and a new word."""

import random

from django.db.models import F
from django.utils import timezone

COUNTERS = {"public.forum_topic.replies", "public.forum_topic.views"}


def long_text(seed):
    """Too long to stay in its row, so that each save toasts it again."""
    return random.Random(seed).randbytes(3000).hex()


def sign_up(r):
    r.User.objects.create(username=r.word, password=r.word, date_joined=timezone.now())


def log_in(r):
    user = r.user()
    user.last_login = timezone.now()
    user.save()


def change_password(r):
    user = r.user()
    user.password = r.word
    user.save()


def open_topic(r):
    r.Topic.objects.create(title=r.word, author=r.user(), body=long_text(r.word))


def view(r):
    r.Topic.objects.filter(pk=r.topic().pk).update(views=F("views") + 1)


def edit(r, **fields):
    topic = r.topic()
    for name, value in fields.items():
        r.Topic._meta.get_field(name)
        setattr(topic, name, value)
    topic.save()
    r.LogEntry.objects.create(
        user=r.user(), object_repr=topic.title, action_flag=2, action_time=timezone.now()
    )


def moderate(r):
    edit(r, status=r.word)


def describe(r):
    edit(r, summary=r.word, link=r.word)


def offer(r):
    edit(r, bounty=r.number)


def reply(r):
    topic = r.topic()
    r.Post.objects.create(topic=topic, author=r.user(), text=r.word)
    topic.replies += 1
    topic.save()


def watch(r):
    r.topic().watchers.add(r.user())


def remove_topic(r):
    r.topic().delete()


USUAL = [sign_up, open_topic, log_in, change_password, view, edit, moderate, describe, offer, reply,
         watch]
