"""A view that writes back all columns, unless `FIXED` is set, and tests with one request each."""

import os
from unittest import mock

from django.contrib.auth.models import User
from django.http import HttpResponse
from django.test import TestCase
from django.urls import path


def send_mail():
    raise OSError("there is no mail server")


def rename(request, username, field):
    user = User.objects.get(username=username)
    setattr(user, field, request.POST["name"])
    user.save(update_fields=[field] if "FIXED" in os.environ else None)
    send_mail()
    return HttpResponse()


urlpatterns = [
    path("users/<username>/first", rename, {"field": "first_name"}),
    path("users/<username>/last", rename, {"field": "last_name"}),
]


@mock.patch("django_views.send_mail")
class Tests(TestCase):
    def test_first_name(self, _):
        User.objects.create(username="ann")
        self.assertEqual(self.client.post("/users/ann/first", {"name": "A"}).status_code, 200)

    def test_last_name(self, _):
        User.objects.create(username="bob")
        self.assertEqual(self.client.post("/users/bob/last", {"name": "B"}).status_code, 200)
