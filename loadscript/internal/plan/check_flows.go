package plan

import (
	"fmt"
	"math"
	"regexp"
	"slices"
)

// flowChecker validates topics, producers and consumers.
type flowChecker struct {
	*problems
	topics   []Topic         // first use of each name
	produced map[string]bool // topics written by this scenario or an earlier one
}

func (c *flowChecker) scenario(s *Scenario) {
	for i := range s.Produce {
		c.produce(&s.Produce[i])
		c.produced[s.Produce[i].Topic.Name] = true
	}
	c.processes(s)
	for i := range s.Consume {
		c.consume(&s.Consume[i], s)
	}
	c.watch(s)
	c.replies(s)
}

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func (c *flowChecker) topic(t Topic) {
	for _, first := range c.topics {
		if first.Name != t.Name {
			continue
		}
		if !sameTopic(first, t) && first.Pos != t.Pos {
			c.add(t.Pos, "name", fmt.Sprintf("topic %q is defined differently at %s:%d: define it once and reuse the value",
				t.Name, first.Pos.File, first.Pos.Line),
				`orders = topic("orders", partitions = 12), then produce(orders) and consume(orders)`)
		}
		return
	}
	c.topics = append(c.topics, t)
	if !topicName.MatchString(t.Name) || t.Name == "." || t.Name == ".." {
		c.add(t.Pos, "name", fmt.Sprintf("invalid topic name %q: use 1 to 249 characters from a-z A-Z 0-9 . _ -",
			t.Name), `topic("orders")`)
	}
	if t.Partitions < 0 || t.Partitions > MaxPartitions {
		c.add(t.Pos, "partitions", fmt.Sprintf("%d partitions: must be between 1 and %d", t.Partitions, MaxPartitions), "partitions = 12")
	}
	if t.Replication > 0 && t.MinInsync > t.Replication {
		c.add(t.Pos, "min_insync", fmt.Sprintf("min_insync = %d with replication = %d: no write could ever be acknowledged",
			t.MinInsync, t.Replication),
			"replication = 3, min_insync = 2")
	}
	for i, kv := range t.Config {
		if kv.Name == "min.insync.replicas" && t.MinInsync > 0 {
			c.add(t.Pos, "config", `"min.insync.replicas" is given twice: in config and as min_insync`, "min_insync = 2")
		}
		if slices.ContainsFunc(t.Config[:i], func(o Config) bool { return o.Name == kv.Name }) {
			c.add(t.Pos, "config", fmt.Sprintf("%q is given twice", kv.Name), "")
		}
	}
}

func sameTopic(a, b Topic) bool {
	return a.Partitions == b.Partitions && a.Replication == b.Replication && a.MinInsync == b.MinInsync &&
		a.Keep == b.Keep && slices.Equal(a.Config, b.Config)
}

func (c *flowChecker) produce(p *Produce) {
	c.topic(p.Topic)
	c.producerSettings(p)
	if p.Producers < 1 || p.Producers > MaxClients {
		c.add(p.Pos, "producers", fmt.Sprintf("%d producers: must be between 1 and %d", p.Producers, MaxClients), "producers = 4")
	}
	if !(p.Rate >= 0 && p.Rate <= MaxRate) {
		c.add(p.Pos, "rate", fmt.Sprintf("%s: a rate must be between 0/s and %s", FormatRate(p.Rate), FormatRate(MaxRate)), `rate = "50/s"`)
	}
	c.value(p)
	if !slices.Contains(AcksChoices, p.Acks) {
		c.add(p.Pos, "acks", fmt.Sprintf("acks = %q: must be one of %q", p.Acks, AcksChoices), `acks = "all"`)
	}
	if !slices.Contains(CompressionChoices, p.Compression) {
		c.add(p.Pos, "compression",
			fmt.Sprintf("compression = %q: must be one of %q", p.Compression, CompressionChoices), `compression = "zstd"`)
	}
	if p.Idempotent && (p.Acks == "1" || p.Acks == "0") {
		c.add(p.Pos, "idempotent", fmt.Sprintf("an idempotent producer needs acks = \"all\", this one has acks = %q",
			p.Acks), `produce("orders", acks = "all", idempotent = True)`)
	}
	if t := p.Transaction; t != nil {
		switch {
		case !p.Idempotent || p.Acks != "all":
			c.add(p.Pos, "transaction",
				fmt.Sprintf("transactions need acks = \"all\" and idempotent = True, this flow has acks = %q, idempotent = %s",
					p.Acks, starlarkBool(p.Idempotent)),
				`produce("payments", acks = "all", transaction = txn(records = 50))`)
		case t.Records < 1 || !(t.Abort >= 0 && t.Abort <= 1):
			c.add(t.Pos, "", fmt.Sprintf("invalid transaction settings: %d records, %s aborted", t.Records,
				FormatPercent(t.Abort)), "txn(records = 50, abort = 0.05)")
		}
	}
	c.key(p)
}

func starlarkBool(b bool) string {
	if b {
		return "True"
	}
	return "False"
}

func nextPowerOfTwo(n int) int {
	p := 1
	for p < n {
		p *= 2
	}
	return p
}

func (c *flowChecker) key(p *Produce) {
	k := p.Key
	switch k.Kind {
	case "none", "captured", "field", "file":
		return
	case "sequential":
		if k.N >= 0 {
			return // 0 = a unique key per record
		}
	case "round_robin", "uniform":
	case "generated":
		if k.Value == nil || k.Value.Kind == ValueFiller {
			c.add(p.Pos, "key", "needs a generator that yields a value of its own", "key = gen.uuid()")
		}
		return
	case "zipf":
		if !(k.S > 0) || math.IsInf(k.S, 0) {
			c.add(p.Pos, "key", fmt.Sprintf("keys.zipf with s = %v: the exponent must be above 0", k.S), "keys.zipf(100000, s = 0.99)")
		}
	case "hot":
		if !(k.Hot > 0 && k.Hot < 1 && k.Share > 0 && k.Share < 1) {
			c.add(p.Pos, "key", fmt.Sprintf("keys.hot with hot = %v, share = %v: both must be between 0 and 1", k.Hot,
				k.Share), "keys.hot(keys = 100000, hot = 0.01, share = 0.8)")
		}
	default:
		c.add(p.Pos, "key", fmt.Sprintf("unknown key distribution %q", k.Kind), "key = keys.zipf(100000)")
		return
	}
	if k.N < 1 {
		c.add(p.Pos, "key", fmt.Sprintf("keys.%s with %d keys: needs at least one", k.Kind, k.N),
			fmt.Sprintf("key = keys.%s(100000)", k.Kind))
	}
}

func (c *flowChecker) consume(f *Consume, s *Scenario) {
	c.topic(f.Topic)
	c.consumerSettings(f)
	if f.Members < 1 || f.Members > MaxClients {
		c.add(f.Pos, "members", fmt.Sprintf("%d members: must be between 1 and %d", f.Members, MaxClients), "members = 4")
	}
	if f.Group == "" && f.Members > 1 {
		c.add(f.Pos, "members", fmt.Sprintf("%d members but no group: without a group, a single consumer reads all partitions", f.Members),
			fmt.Sprintf(`consume(%q, group = "billing", members = %d)`, f.Topic.Name, f.Members))
	}
	if !slices.Contains(IsolationChoices, f.Isolation) {
		c.add(f.Pos, "isolation", fmt.Sprintf("isolation = %q: must be one of %q", f.Isolation, IsolationChoices),
			`isolation = "read_committed"`)
	}
	if !slices.Contains(StartChoices, f.Start) {
		c.add(f.Pos, "start", fmt.Sprintf("start = %q: must be one of %q", f.Start, StartChoices), `start = "earliest"`)
	}
	if f.Rate < 0 || math.IsNaN(f.Rate) || f.Rate > MaxRate {
		c.add(f.Pos, "rate", fmt.Sprintf("%s: must be above 0/s and at most %s", FormatRate(f.Rate), FormatRate(MaxRate)), `rate = "1k/s"`)
	}
	if f.Protocol != "" && !slices.Contains(ProtocolChoices, f.Protocol) {
		c.add(f.Pos, "protocol", fmt.Sprintf("protocol = %q: must be one of %q", f.Protocol, ProtocolChoices), `protocol = "classic"`)
	}
	if k := f.Commit.Kind; k != "" && k != "auto" && k != "none" && k != "poll" && !(k == "every" && f.Commit.Every > 0) {
		c.add(f.Pos, "commit", fmt.Sprintf("invalid commit policy %q with interval %s", k, FormatDuration(f.Commit.Every)), `commit = "1s"`)
	}
	if f.Share != nil {
		c.share(f, s)
	} else if foreign := !c.produced[f.Topic.Name] && len(s.Produce) > 0; foreign && (f.ByTimestamp || f.ChecksContent()) {
		c.add(f.Pos, "topic", fmt.Sprintf("nothing produces to topic %q: to check the records of others during this load, "+
			"move the consumer to a scenario of its own", f.Topic.Name),
			fmt.Sprintf(`scenario("check", consume(%q, …), duration = "1m", beside = %q)`, f.Topic.Name, s.Name))
	} else if foreign {
		names := make([]string, 0, len(s.Produce))
		for _, p := range s.Produce {
			names = append(names, p.Topic.Name)
		}
		c.report(Problem{Pos: f.Pos, Arg: "topic", Wrong: f.Topic.Name, Among: names,
			Message: fmt.Sprintf("nothing produces to topic %q: this consumer would wait forever; if your application answers there, use replies(%[1]q)", f.Topic.Name),
			Example: fmt.Sprintf("produce(%q), consume(%[1]q)", names[0])})
	}
}

// Valid values of the enumerated fields.
var (
	AcksChoices        = []string{"all", "1", "0"}
	CompressionChoices = []string{"none", "gzip", "snappy", "lz4", "zstd"}
	IsolationChoices   = []string{"read_uncommitted", "read_committed"}
	StartChoices       = []string{"earliest", "latest"}
	ProtocolChoices    = []string{"classic", "consumer"}
	Operators          = []string{"<", "<=", ">", ">="}
)

// watch validates the watched external groups.
func (c *flowChecker) watch(s *Scenario) {
	for i, w := range s.Watch {
		switch {
		case w.Group == "":
			c.add(w.Pos, "group", "must not be empty", `watch("billing")`)
		case slices.Contains(s.GroupNames(), w.Group):
			c.add(w.Pos, "group", fmt.Sprintf("group %q belongs to a consume(…) of this run: its lag is already measured", w.Group), "")
		case slices.ContainsFunc(s.Watch[:i], func(b Watch) bool { return b.Group == w.Group }):
			c.add(w.Pos, "group", fmt.Sprintf("group %q is already watched", w.Group), "")
		case w.NoDrain && s.Searches():
			c.add(w.Pos, "drain", "find_max_rate(…) must wait for the group between its rates", fmt.Sprintf("watch(%q)", w.Group))
		}
	}
}
