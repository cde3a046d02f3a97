"""Rate arithmetic, for thresholds derived from a script's parameters: per_second("20k/s") is 20000.0."""

def per_second(rate):
    """Records per second of "500/s", "20k/s", "600/m" or a number; None for anything else.

    Byte rates such as "50MiB/s" and invalid rates give None; hold() and ramp() resolve or report them.
    """
    if type(rate) in ("int", "float"):
        return float(rate)
    number, slash, unit = rate.strip().partition("/")
    per = {"": 1, "s": 1, "m": 60, "h": 3600}.get(unit)
    scale = 1
    if number[-1:] in ("k", "M", "G"):
        scale = {"k": 1e3, "M": 1e6, "G": 1e9}[number[-1]]
        number = number[:-1]
    digits = number.replace(".", "", 1)
    if per == None or not digits.isdigit():
        return None
    return float(number) * scale / per

def at_least(rate, share = 0.99):
    """A list with the threshold that this share of the rate is acknowledged; empty if it cannot be computed.

    It is a whole-run mean, so the first and the last second weigh little.
    """
    r = per_second(rate)
    return ["produce.rate > %d/s" % int(r * share)] if r and r * share >= 1 else []

def scaled(rate, factor):
    """The rate times factor, in the same unit: scaled("50MiB/s", 0.1) is "5MiB/s". An invalid rate is unchanged."""
    text = str(rate).strip()
    unit = text.lstrip("0123456789._")
    number = text[:len(text) - len(unit)].replace("_", "")
    if not number.replace(".", "", 1).isdigit():
        return rate
    return ("%f" % (float(number) * factor)).rstrip("0").rstrip(".") + unit
