package plan

import (
	"fmt"
	"math"
	"slices"
)

// loadChecker validates a scenario's executor or stages, and its run settings.
type loadChecker struct {
	*problems
	s *Scenario
}

func (c *loadChecker) scenario() {
	if c.s.Executor != nil {
		c.executor()
	} else {
		c.stages()
	}
	c.weights()
	c.lateConsumers()
	c.settings()
}

func (c *loadChecker) weights() {
	const example = `produce("orders", weight = 70), produce("refunds", weight = 30)`
	weighted := slices.ContainsFunc(c.s.Produce, func(p Produce) bool { return p.Weight != 0 })
	for _, p := range c.s.Produce {
		switch {
		case !(p.Weight >= 0 && p.Weight <= MaxRate):
			c.add(p.Pos, "weight", fmt.Sprintf("invalid weight %g", p.Weight), example)
		case p.Weight > 0 && p.Rate > 0:
			c.add(p.Pos, "weight", "a flow has either a weight or its own rate", example)
		case p.Weight > 0 && c.s.Closed():
			c.add(p.Pos, "weight", fmt.Sprintf("%s(…) has no rate to divide by weight", c.s.Executor.Kind), `rate = "1k/s", duration = "30s"`)
		case weighted && p.Weight == 0 && p.Rate == 0 && !p.Follows():
			c.add(p.Pos, "", "another flow has a weight, so this one needs a weight or its own rate", example)
		}
	}
}

func (c *loadChecker) lateConsumers() {
	length, known := c.s.Length()
	for _, f := range c.s.Consume {
		switch {
		case !f.Late:
		case c.s.Searches() || c.s.Steady != nil:
			c.add(f.Pos, "start_after", "with find_max_rate(…) or steady(…), the load has no fixed beginning to count from", `warmup = "10s"`)
		case known && length > 0 && f.StartAfter >= length:
			c.add(f.Pos, "start_after", fmt.Sprintf("the consumers would start after %s, but the load of scenario %q ends at %s",
				FormatDuration(f.StartAfter), c.s.Name, FormatDuration(length)), fmt.Sprintf("start_after = %q", FormatDuration(length/2)))
		}
	}
}

// executor validates load that has no stages.
func (c *loadChecker) executor() {
	e := c.s.Executor
	if len(c.s.Stages) > 0 {
		c.add(c.s.Pos, "stages", "the load is given twice: by executor and by stages",
			`executor = full_speed("1m"), or stages = [hold("30s", "2k/s")]`)
	}
	if c.s.Arrivals == Poisson {
		c.add(c.s.Pos, "arrivals", fmt.Sprintf("%s(…) has no rate schedule, so arrivals cannot be set", e.Kind), "")
	}
	for _, p := range c.s.Produce {
		if p.Rate > 0 {
			c.add(p.Pos, "rate", fmt.Sprintf("%s(…) has no rate schedule, so a flow cannot set its own rate", e.Kind),
				`duration = "30s" instead of the executor`)
		}
	}
	if check := e.kind().check; check != nil {
		check(c, e)
	} else {
		c.add(e.Pos, "", fmt.Sprintf("unknown executor %q", e.Kind), `full_speed("1m")`)
	}
	if c.s.Searches() && (c.s.Warmup > 0 || c.s.Steady != nil) {
		c.add(c.s.Pos, "warmup", "find_max_rate(…) does not support a warm-up: each probed rate is evaluated in full", "")
	} else if c.s.Steady != nil {
		c.add(c.s.Steady.Pos, "", fmt.Sprintf("steady(…) warms up at the rate of the first stage, and %s(…) has none",
			e.Kind), `warmup = "10s"`)
	}
}

func (c *loadChecker) stages() {
	if len(c.s.Stages) == 0 {
		c.add(c.s.Pos, "stages", fmt.Sprintf("scenario %q has no stages: give a rate and a duration", c.s.Name),
			`rate = "1k/s", duration = "30s"`)
		return
	}
	before := len(*c.problems)
	seen := map[string]int{}
	for i, st := range c.s.Stages {
		if j, ok := seen[st.Name]; ok {
			c.add(st.Pos, "name", fmt.Sprintf("stage %d has the name %q, which stage %d already uses: thresholds refer to stages by name",
				i+1, st.Name, j+1),
				`hold("30s", "2k/s", name = "after")`)
		}
		seen[st.Name] = i
		if st.Duration <= 0 {
			c.add(st.Pos, "duration",
				fmt.Sprintf("stage %q must last longer than %s", st.Name, FormatDuration(st.Duration)), `hold("30s", "2k/s")`)
		}
		if st.Kind == "wave" && (st.Period <= 0 || !(st.Amplitude >= 0 && st.Amplitude <= st.From)) {
			c.add(st.Pos, "amplitude",
				fmt.Sprintf("stage %q oscillates by %s around %s every %s: the amplitude must be between 0/s and the mean, and the period above 0s", st.Name,
					FormatRate(st.Amplitude), FormatRate(st.From), FormatDuration(st.Period)),
				`wave("2k/s", "1k/s", period = "10m", duration = "1h")`)
			continue
		}
		for _, r := range []float64{st.From, st.To, st.From + st.Amplitude} {
			if math.IsNaN(r) || r < 0 || r > MaxRate {
				arg := map[string]string{"hold": "rate", "ramp": "to", "wave": "mean"}[st.Kind]
				c.add(st.Pos, arg, fmt.Sprintf("stage %q offers %s: a rate must be between 0/s and %s", st.Name,
					FormatRate(r), FormatRate(MaxRate)), `hold("30s", "2k/s")`)
				break
			}
		}
	}
	if len(*c.problems) > before {
		return // avoid follow-on errors
	}
	if d := c.s.Duration(); d > MaxDuration {
		c.add(c.s.Pos, "", fmt.Sprintf("scenario %q would last %s, more than %s", c.s.Name, FormatDuration(d),
			FormatDuration(MaxDuration)), "")
	} else if c.s.Records() < 1 && len(c.s.Produce) > 0 {
		c.add(c.s.Pos, "", fmt.Sprintf("scenario %q offers less than one record in total", c.s.Name), `rate = "1k/s", duration = "30s"`)
	}
}

func (c *loadChecker) settings() {
	if c.s.Arrivals != Uniform && c.s.Arrivals != Poisson && c.s.Arrivals != Recorded {
		c.add(c.s.Pos, "arrivals", fmt.Sprintf("unknown arrival process %q", c.s.Arrivals), `arrivals = "poisson"`)
	}
	if c.s.Count > 0 && (c.s.Arrivals == Poisson || c.s.Steady != nil || c.s.OwnRate() > 0) {
		c.add(c.s.Pos, "executor", "Poisson arrivals, steady(…) and a flow with its own rate would each change the count of records(…)",
			`rate = "500/s", duration = "30s"`)
	}
	if d, known := c.s.Length(); known && d > 0 && c.s.Warmup >= d {
		c.add(c.s.Pos, "warmup", fmt.Sprintf("the warm-up of %s covers all of scenario %q, which lasts %s: nothing would be measured",
			FormatDuration(c.s.Warmup), c.s.Name, FormatDuration(d)), fmt.Sprintf("warmup = %q", FormatDuration(d/10)))
	}
	if c.s.Drain <= 0 && len(c.s.Verify) > 0 {
		c.add(c.s.Pos, "drain", "without time to drain, records still in flight at the end would count as lost", `drain = "60s"`)
	}
	producers := 0
	for _, p := range c.s.Produce {
		producers += p.Producers
	}
	if c.s.MaxInFlight < 0 || c.s.MaxInFlight > 0 && c.s.MaxInFlight < producers {
		c.add(c.s.Pos, "max_in_flight",
			fmt.Sprintf("%d records in flight are too few for %d producers: each needs at least one", c.s.MaxInFlight, producers),
			fmt.Sprintf("max_in_flight = %d", max(1000, producers)))
	}
	for i, v := range c.s.Verify {
		if !slices.Contains(Invariants, v) {
			c.add(c.s.Pos, "verify", fmt.Sprintf("unknown invariant %q", v), `verify = [no_loss(), in_order()]`)
		}
		if slices.Contains(c.s.Verify[:i], v) {
			c.add(c.s.Pos, "verify", fmt.Sprintf("%s() is listed twice", v), "")
		}
	}
	if slices.Contains(c.s.Verify, ReadCommitted) && !c.s.ReadsTransactions() {
		c.add(c.s.Pos, "verify", "read_committed() needs a transactional producer and a read_committed consumer of its topic",
			`produce("pay", transaction = txn(records = 50)), consume("pay", isolation = "read_committed")`)
	}
	if slices.Contains(c.s.Verify, ExactlyOnce) && len(c.s.Processes()) == 0 {
		c.add(c.s.Pos, "verify", "exactly_once() needs a process(…) flow", `process("orders", to = "invoices", group = "billing")`)
	}
	for _, v := range []Invariant{AllFinished, NoRedeliveryAfterAck, InKeyOrder} {
		if slices.Contains(c.s.Verify, v) && len(c.s.ShareConsumers()) == 0 {
			c.add(c.s.Pos, "verify", string(v)+"() needs a share_consume(…) flow", shareExample)
		}
	}
	commits := slices.ContainsFunc(c.s.Consume, func(f Consume) bool { return f.Group != "" && f.Commit.Kind != "none" })
	if slices.Contains(c.s.Verify, CommittedOffsets) && !commits {
		c.add(c.s.Pos, "verify", "committed_offsets() needs a group that commits offsets",
			`consume("orders", group = "billing", commit = "1s")`)
	}
	if c.s.Start < 0 || c.s.Start > MaxDuration {
		c.add(c.s.Pos, "start", fmt.Sprintf("invalid start delay %s", FormatDuration(c.s.Start)), `start = "5s"`)
	}
	if st := c.s.Steady; st != nil {
		(&thresholdChecker{c.problems, c.s}).sampled(st.Pos, st.Metric, st.Stat)
		if !(st.Within > 0) || st.Over <= 0 || st.Timeout < st.Over {
			c.add(st.Pos, "", "steady(…) needs a tolerance above 0%, a window, and a timeout at least as long as the window",
				`steady("produce.rate", within = "2%", over = "60s", timeout = "10m")`)
		}
		if len(c.s.Stages) > 0 && c.s.Stages[0].From == 0 {
			c.add(st.Pos, "", fmt.Sprintf("steady(…) warms up at the first stage's initial rate, but stage %q starts at 0/s",
				c.s.Stages[0].Name),
				`stages = [hold("30s", "2k/s"), …]`)
		}
	}
	if l := c.s.Cluster; l != nil && (l.Brokers < 1 || l.Brokers > MaxLocalBrokers) {
		c.add(l.Pos, "brokers", fmt.Sprintf("%d local brokers: must be between 1 and %d", l.Brokers, MaxLocalBrokers), "local(brokers = 3)")
	}
	if slices.Contains(c.s.Verify, NoLoss) && len(c.s.Produce) > 0 && !slices.ContainsFunc(c.s.Produce,
		func(p Produce) bool { return p.Acks != "0" }) {
		c.add(c.s.Pos, "verify", `no_loss() needs acknowledgements, but every flow has acks = "0", which guarantees no delivery`,
			`produce("orders", acks = "all")`)
	}
}
