"""Lifecycle: orders are created, and then paid and shipped, or cancelled. The events of each order arrive in order.

Takes 1 minute by default; --duration 10s shortens it.
"""

duration = param("duration", dur("1m"), help = "length of the run")
rate = param("rate", "500/s", help = "new orders per second")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

orders = topic("loadscript-lifecycle", partitions = 6)
order = gen.entity({"id": gen.uuid(), "customer": gen.int(1, 10000), "amount": gen.float(5, 500)})

def event(status, after = None, next = None):
    return step(status, orders, value = dict(order, status = status, at = gen.now()), after = after, next = next)

scenario(
    "lifecycle",
    lifecycle(
        event("created", next = {"paid": 90, "cancelled": 10}),
        event("paid", after = delays.lognormal(p50 = "300ms", p99 = "3s"), next = "shipped"),
        event("shipped", after = delays.uniform("500ms", "2s")),
        event("cancelled", after = "1s"),
        key = order["id"],
        linger = "5ms",
    ),
    consume(orders),
    rate = rate,
    duration = duration,
)
