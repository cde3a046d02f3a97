"""What an order looks like."""

def order_event(size):
    return gen.json({"id": gen.seq(), "at": gen.now(), "user": gen.uuid(), "country": gen.pick(["de", "fr", "jp"]), "items": [gen.int(1, 9), gen.int(1, 9)]}, size = size)
