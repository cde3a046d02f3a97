"""Realistic record values."""

def order_event(size = None):
    """A shop order, as JSON: about 300B, or the given size."""
    return gen.json({
        "id": gen.seq(per_scenario = 1000000000000),
        "type": gen.pick(["order.created", "order.paid", "order.shipped", "order.cancelled"]),
        "at": gen.now(),
        "customer": gen.uuid(),
        "country": gen.pick(["de", "fr", "jp", "br", "us", "in"]),
        "items": [{"sku": gen.int(10000, 99999), "count": gen.int(1, 9), "cents": gen.int(99, 99999)}, {"sku": gen.int(10000, 99999), "count": gen.int(1, 9), "cents": gen.int(99, 99999)}],
        "note": gen.filler() if size else "",
    }, size = size)

def click_event(size = None):
    """A page click, as JSON: about 140B, or the given size."""
    return gen.json({
        "session": gen.uuid(),
        "at": gen.now(),
        "page": gen.pick(["/", "/search", "/cart", "/checkout", "/help"]),
        "browser": gen.pick(["firefox", "chromium", "safari"]),
        "x": gen.int(0, 3840),
        "y": gen.int(0, 2160),
        "agent": gen.filler() if size else "",
    }, size = size)

def sensor_reading():
    """A reading of one of 10,000 sensors, as a line of text: about 50B, for many small records."""
    return gen.template("{{sensor}} {{now}} {{value}} {{unit}}", {
        "sensor": gen.int(1, 10000),
        "value": gen.int(-400, 1200),
        "unit": gen.pick(["celsius", "percent", "pascal"]),
    })

def log_line(size = "200B"):
    """A log line, as text of the given size."""
    return gen.template("{{now}} {{level}} {{service}} request={{uuid}} {{filler}}", {
        "level": gen.pick(["INFO", "INFO", "INFO", "WARN", "ERROR"]),
        "service": gen.pick(["web", "billing", "search", "mail"]),
    }, size = size)
