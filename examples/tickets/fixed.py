"""The functions of handlers.py without their mistakes."""

import json
import secrets


def register(db, user):
    # The primary key decides who was first. A separate check can be outdated.
    db.execute("INSERT INTO users VALUES (%s, %s) ON CONFLICT DO NOTHING", [user, secrets.token_hex()])
    return 201 if db.rowcount else 409


def configure(db, user, **changes):
    # The database merges the changes into the latest settings.
    db.execute("UPDATE users SET settings = settings || %s WHERE name = %s", [json.dumps(changes), user])
    return 200 if db.rowcount else 404


def redeem(db, user, code):
    # The check is a part of the write.
    db.execute("UPDATE vouchers SET used = true WHERE code = %s AND NOT used RETURNING worth", [code])
    voucher = db.fetchone()
    if not voucher:
        return 409
    db.execute("UPDATE users SET credit = credit + %s WHERE name = %s", [voucher[0], user])
    return 200


def book(db, user, show):
    # A ticket that does not exist yet cannot be locked, but its show can.
    db.execute("SELECT seats FROM shows WHERE title = %s FOR UPDATE", [show])
    seats = db.fetchone()[0]
    db.execute("SELECT count(*) FROM tickets WHERE show = %s", [show])
    if db.fetchone()[0] >= seats:
        return 409
    db.execute("INSERT INTO tickets (show, owner) VALUES (%s, %s)", [show, user])
    return 201


def refund(db, user, show):
    # Both writes share one transaction, so a returned ticket is always refunded.
    db.execute("DELETE FROM tickets WHERE show = %s AND owner = %s", [show, user])
    if db.rowcount == 0:
        return 404
    db.execute("UPDATE users SET credit = credit + 25 WHERE name = %s", [user])
    return 200
