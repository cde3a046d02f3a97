"""Tests of the plans that the scripts produce for --duration and other parameters."""

def test_duration_is_the_length_of_the_run():
    for script in ["throughput", "latency", "soak", "spike", "failover", "consumer_group", "queue", "lifecycle", "exactly_once", "partition", "rolling_restart", "disk_faults", "autopilot", "cross_region", "sizing", "compare"]:
        for length in ["1m", "10m", "2h"]:
            assert.eq(plan(script + ".star", duration = length).duration, dur(length))

def test_stress_holds_its_peak_for_the_duration():
    p = plan("stress.star", duration = "1m", rate = "10k/s")
    assert.eq(p.duration, dur("1m") + 2 * dur("3s"))
    assert.eq(p.peak_rate, 10000.0)
    assert.eq(plan("stress.star", duration = "10h").duration, dur("10h") + 2 * dur("30s"))

def test_a_spike_that_does_not_fit_is_refused():
    assert.fails(lambda: plan("spike.star", duration = "30s", spike_duration = "30s"), "does not fit into 30s")

def test_a_spike_shrinks_with_a_short_run():
    for length in ["2s", "5s", "30s", "36s"]:
        assert.eq(plan("spike.star", duration = length).duration, dur(length))
    assert.eq(plan("spike.star", duration = "5s", spike_duration = "1.25s").duration, dur("5s"))

def test_faults_begin_within_the_run():
    for script in ["failover", "consumer_group", "partition", "disk_faults", "autopilot", "cross_region"]:
        for length in ["20s", "5m"]:
            p = plan(script + ".star", duration = length)
            assert.true(len(p.fault_times) > 1, msg = script + " has too few faults")
            for t in p.fault_times:
                assert.true(t < p.duration, msg = "%s: a fault at %s of %s" % (script, t, p.duration))

def test_three_brokers_have_more_to_go_wrong():
    assert.eq(len(plan("failover.star").fault_times), 4)
    assert.eq(len(plan("failover.star", nodes = 3).fault_times), 7)

    assert.eq(len(plan("partition.star").fault_times), 5)
    assert.eq(len(plan("partition.star", nodes = 3).fault_times), 7)

def test_three_brokers_on_one_machine_are_offered_less():
    assert.eq(plan("failover.star").peak_rate, 3000.0)
    assert.eq(plan("failover.star", nodes = 3).peak_rate, 1000.0)
    assert.eq(plan("failover.star", nodes = 3, rate = "3k/s").peak_rate, 3000.0)

def test_each_broker_is_restarted_once():
    for nodes in [3, 5]:
        for length in ["15s", "2m", "1h"]:
            assert.eq(len(plan("rolling_restart.star", nodes = nodes, duration = length).fault_times), nodes)

def test_a_group_needs_a_member_to_spare():
    assert.fails(lambda: plan("consumer_group.star", consumers = 1), "no member to spare")

def test_a_group_that_processes_needs_an_instance_to_spare():
    assert.fails(lambda: plan("exactly_once.star", instances = 1), "none can leave")
    assert.eq(len(plan("exactly_once.star", kill = True).fault_times), 2)

def test_soak_only_restarts_what_is_ours():
    ours = plan("soak.star").fault_times
    theirs = plan("soak.star", brokers = "a:9092").fault_times
    assert.true(len(ours) > len(theirs), msg = "an external cluster would be restarted")
    assert.eq(len(plan("soak.star", duration = "10m").fault_times), 0)

def test_soak_keeps_its_faults_apart():
    for length, every in [("24h", "1h"), ("4m", "10s")]:
        times = plan("soak.star", duration = length, every = every).fault_times
        assert.eq(len(times), 24 + 3)
        for before, after in zip(times, times[1:]):
            assert.true(after - before >= dur(every) / 2, msg = "faults at %s and %s" % (before, after))
