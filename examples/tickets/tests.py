"""Ordinary tests. They know nothing about concurrency, or about the simulator."""

import json
import unittest
from contextlib import closing
from http.client import HTTPConnection


def post(path, **fields):
    with closing(HTTPConnection("web", 8000)) as connection:
        connection.request("POST", path, json.dumps(fields))
        return connection.getresponse().status


class Shop(unittest.TestCase):
    def setUp(self):
        post("/reset")
        self.assertEqual(post("/register", user="ann"), 201)

    def test_settings_can_change(self):
        self.assertEqual(post("/configure", user="ann", language="fr"), 200)
        self.assertEqual(post("/configure", user="ann", newsletter=False), 200)

    def test_voucher_works_once(self):
        self.assertEqual(post("/redeem", user="ann", code="WELCOME"), 200)
        self.assertEqual(post("/redeem", user="ann", code="WELCOME"), 409)

    def test_last_seat_is_sold_once(self):
        self.assertEqual(post("/book", user="ann", show="hamlet"), 201)
        self.assertEqual(post("/book", user="ann", show="hamlet"), 409)
        self.assertEqual(post("/refund", user="ann", show="hamlet"), 200)
