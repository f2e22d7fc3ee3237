"""The settings of a Django project, with SQLite in memory unless `PGPORT` is set."""

import os

SECRET_KEY = "for tests"
ROOT_URLCONF = "django_views"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "real.db"}}
if "PGPORT" in os.environ:
    server = {"ENGINE": "django.db.backends.postgresql", "HOST": "localhost", "USER": "shop"}
    DATABASES = {"default": {**server, "NAME": "shop"}}
