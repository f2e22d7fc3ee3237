"""The shop as one might write it first. Each function has a mistake, which fixed.py corrects."""

import json
import secrets


def register(db, user):
    db.execute("SELECT 1 FROM users WHERE name = %s", [user])
    if db.fetchone():
        return 409
    db.execute("INSERT INTO users VALUES (%s, %s)", [user, secrets.token_hex()])
    return 201


def configure(db, user, **changes):
    db.execute("SELECT settings FROM users WHERE name = %s", [user])
    if db.rowcount == 0:
        return 404
    settings = db.fetchone()[0] | changes
    db.execute("UPDATE users SET settings = %s WHERE name = %s", [json.dumps(settings), user])
    return 200


def redeem(db, user, code):
    db.execute("SELECT worth FROM vouchers WHERE code = %s AND NOT used", [code])
    voucher = db.fetchone()
    if not voucher:
        return 409
    db.execute("UPDATE vouchers SET used = true WHERE code = %s", [code])
    db.execute("UPDATE users SET credit = credit + %s WHERE name = %s", [voucher[0], user])
    return 200


def book(db, user, show):
    db.execute("SELECT seats FROM shows WHERE title = %s", [show])
    seats = db.fetchone()[0]
    db.execute("SELECT count(*) FROM tickets WHERE show = %s", [show])
    if db.fetchone()[0] >= seats:
        return 409
    db.execute("INSERT INTO tickets (show, owner) VALUES (%s, %s)", [show, user])
    return 201


def refund(db, user, show):
    db.execute("DELETE FROM tickets WHERE show = %s AND owner = %s", [show, user])
    if db.rowcount == 0:
        return 404
    db.connection.commit()
    db.execute("UPDATE users SET credit = credit + 25 WHERE name = %s", [user])
    return 200
