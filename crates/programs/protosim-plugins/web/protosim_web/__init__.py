"""Races the requests of tests that call their application in their own process.

`channel` speaks the protocol of `docs/internals/plugins.md`. `wsgi` and `asgi` intercept
requests, `django` and `flask` adapt the former to their frameworks. `sqlite` and `sqlalchemy` turn a
test's private data into a database that concurrent requests can share. `origin` finds the source
line of a statement, and `runners` the name of a test. `pytest` turns off parallel tests.
"""
