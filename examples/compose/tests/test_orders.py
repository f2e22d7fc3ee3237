def test_unknown_order_is_not_shipped(shop):
    shop("GET", "/orders/0", "waiting")


def test_accepted_orders_are_shipped(shop):
    for order in range(1, 6):
        shop("PUT", f"/orders/{order}", "accepted")
    for order in range(1, 6):
        shop("GET", f"/orders/{order}", "shipped")
