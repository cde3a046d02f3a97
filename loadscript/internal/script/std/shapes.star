"""More load shapes. Each function returns a list of stages."""

def spikes(base, peak, times = 3, hold_for = "30s", between = "2m", ramp_time = "2s"):
    """Baseline load with repeated spikes, named peak-1, peak-2 and so on."""
    stages = [hold(between, base, name = "before")]
    for i in range(1, times + 1):
        stages += [
            ramp(ramp_time, peak, name = "up-%d" % i),
            hold(hold_for, peak, name = "peak-%d" % i),
            ramp(ramp_time, base, name = "down-%d" % i),
            hold(between, base, name = "calm-%d" % i),
        ]
    return stages

def sawtooth(low, high, times = 5, each = "1m"):
    """A repeated gradual rise followed by an immediate drop."""
    stages = []
    for i in range(1, times + 1):
        stages += [hold("1s", low, name = "low-%d" % i), ramp(each, high, name = "rise-%d" % i)]
    return stages

def days(mean, amplitude, count = 1, day = "24h"):
    """A daily cycle: a sine wave with a period of one day. Shorten day to compress the test."""
    return [wave(mean, amplitude, period = day, duration = dur(day) * count, name = "days")]

def pulses(rate, times = 10, on = "5s", off = "5s"):
    """Alternating bursts and idle periods, as from batch or cron jobs."""
    stages = []
    for i in range(1, times + 1):
        stages += [hold(on, rate, name = "on-%d" % i), hold(off, 0, name = "off-%d" % i)]
    return stages
