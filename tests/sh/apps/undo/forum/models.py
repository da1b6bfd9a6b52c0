"""A forum, beside Django's own users, permissions and audit log."""

from django.db import models


class Topic(models.Model):
    title = models.CharField(max_length=50, unique=True)
    author = models.ForeignKey("auth.User", models.CASCADE, related_name="topics")
    watchers = models.ManyToManyField("auth.User", related_name="watched")
    status = models.CharField(max_length=20, default="open")
    summary = models.CharField(max_length=50)
    link = models.CharField(max_length=50, null=True)
    body = models.TextField()
    bounty = models.DecimalField(max_digits=8, decimal_places=2, default=0)
    replies = models.IntegerField(default=0)
    views = models.IntegerField(default=0)
    updated_at = models.DateTimeField(auto_now=True)


class Post(models.Model):
    topic = models.ForeignKey(Topic, models.CASCADE)
    author = models.ForeignKey("auth.User", models.CASCADE)
    text = models.TextField()
