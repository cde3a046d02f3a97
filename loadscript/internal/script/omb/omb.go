package omb

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/clientprops"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/wire/client"
)

// Limits of a workload.
const (
	maxFile   = 1 << 20
	maxTopics = 5_000
	maxFlows  = 10_000 // topics times subscriptions
	maxSteps  = 10_000 // of a rising rate
)

// Defaults of the benchmark's Kafka driver.
const (
	driverLinger  = time.Millisecond
	driverBatch   = 1 << 20
	drain         = time.Minute
	fullSpeedRate = 10_000_000     // records per second; the benchmark's convention for full speed
	drainBacklog  = 24 * time.Hour // the benchmark runs until the backlog is drained
)

// distributedKeys is the number of distinct keys of the benchmark's key distributors.
const distributedKeys = 10_000

// workload holds the settings of a workload file.
type workload struct {
	Name                    string
	Topics                  int
	PartitionsPerTopic      int
	KeyDistributor          string
	MessageSize             int
	UseRandomizedPayloads   bool
	RandomBytesRatio        float64
	PayloadFile             string
	SubscriptionsPerTopic   int
	ProducersPerTopic       int
	ConsumerPerSubscription int
	ProducerRate            float64
	ConsumerBacklogSizeGB   float64
	TestDurationMinutes     float64
	WarmupDurationMinutes   float64

	// Used by some branches of the benchmark.
	ProducerStartRate        float64
	ProducerIncrementRate    float64
	ProducerIncrementSeconds float64
}

// key is one setting of the file.
type key struct {
	name    string
	doc     string
	example string
	set     func(w *workload, v *yaml.Node) error
}

var keys = []key{
	{"name", "name of the workload", `name: 1 topic 16 partitions 1kb`, textField(func(w *workload) *string { return &w.Name })},
	{"topics", "number of topics", "topics: 1", integer(1, maxTopics, func(w *workload) *int { return &w.Topics })},
	{"partitionsPerTopic", "partitions of each topic", "partitionsPerTopic: 16",
		integer(1, plan.MaxPartitions, func(w *workload) *int { return &w.PartitionsPerTopic })},
	{"keyDistributor", "how keys are chosen: NO_KEY, KEY_ROUND_ROBIN, RANDOM_NANO", `keyDistributor: "NO_KEY"`, distributor},
	{"messageSize", "size of each value in bytes", "messageSize: 1024",
		integer(1, plan.MaxValueBytes, func(w *workload) *int { return &w.MessageSize })},
	{"useRandomizedPayloads", "random values instead of a payload file", "useRandomizedPayloads: true",
		boolean(func(w *workload) *bool { return &w.UseRandomizedPayloads })},
	{"randomBytesRatio", "incompressible fraction of a random value", "randomBytesRatio: 0.5",
		number(0, 1, func(w *workload) *float64 { return &w.RandomBytesRatio })},
	{"randomizedPayloadPoolSize", "number of random values",
		"randomizedPayloadPoolSize: 1000", ignored(1, math.MaxInt32)},
	{"payloadFile", "file that holds the value", `payloadFile: "payload/payload-1Kb.data"`,
		textField(func(w *workload) *string { return &w.PayloadFile })},
	{"subscriptionsPerTopic", "consumer groups of each topic", "subscriptionsPerTopic: 1",
		integer(0, 10_000, func(w *workload) *int { return &w.SubscriptionsPerTopic })},
	{"producersPerTopic", "producers of each topic", "producersPerTopic: 1",
		integer(1, plan.MaxClients, func(w *workload) *int { return &w.ProducersPerTopic })},
	{"consumerPerSubscription", "members of each consumer group", "consumerPerSubscription: 1",
		integer(1, plan.MaxClients, func(w *workload) *int { return &w.ConsumerPerSubscription })},
	{"producerRate", "total records per second; 0: find the maximum; 10000000 or more: full speed",
		"producerRate: 50000", number(0, plan.MaxRate, func(w *workload) *float64 { return &w.ProducerRate })},
	{"consumerBacklogSizeGB", "backlog to build before the consumers start", "consumerBacklogSizeGB: 0",
		number(0, 1<<20, func(w *workload) *float64 { return &w.ConsumerBacklogSizeGB })},
	{"backlogDrainRatio", "fraction of the backlog to drain", "backlogDrainRatio: 1.0", ignored(0, 1)},
	{"testDurationMinutes", "length of the measurement", "testDurationMinutes: 15",
		number(0, 366*24*60, func(w *workload) *float64 { return &w.TestDurationMinutes })},
	{"producerStartRate", "initial rate of a rising load or a search", "producerStartRate: 10000",
		number(1, plan.MaxRate, func(w *workload) *float64 { return &w.ProducerStartRate })},
	{"producerIncrementRate", "step from producerStartRate to producerRate; 0: constant rate",
		"producerIncrementRate: 100", number(0, plan.MaxRate, func(w *workload) *float64 { return &w.ProducerIncrementRate })},
	{"producerIncrementSeconds", "length of each step", "producerIncrementSeconds: 60",
		number(1, 366*24*3600, func(w *workload) *float64 { return &w.ProducerIncrementSeconds })},
	{"acceptableBacklog", "backlog that a search tolerates", "acceptableBacklog: 10000", ignored(0, math.MaxInt32)},
	{"messageRateReceivedForSubscription", "percentage of the records that a subscription receives",
		"messageRateReceivedForSubscription: 100", ignored(0, 100)},
	{"producerPauseBeforeDrain", "pause before draining a backlog; only 0 is supported", "producerPauseBeforeDrain: 0", onlyZero},
	{"producerPauseDuringDrain", "pause while draining a backlog; only 0 is supported", "producerPauseDuringDrain: 0", onlyZero},
	{"sampleRateMillis", "interval of the statistics", "sampleRateMillis: 10000", ignored(0, math.MaxInt32)},
	{"logIntervalMillis", "interval of the progress lines", "logIntervalMillis: 10000", ignored(0, math.MaxInt32)},
	{"warmupDurationMinutes", "length of the warm-up", "warmupDurationMinutes: 1",
		number(0, 366*24*60, func(w *workload) *float64 { return &w.WarmupDurationMinutes })},
}

// notes reports the settings of the workload that have no effect, in file order.
func (r *parser) notes(w *workload) (list []plan.Problem) {
	for _, unapplied := range []struct {
		when      bool
		name, why string
	}{
		{true, "randomizedPayloadPoolSize", "every random value is new"},
		{true, "backlogDrainRatio", "the backlog is always drained completely"},
		{true, "acceptableBacklog", "consumers must keep up with each probed rate"},
		{true, "messageRateReceivedForSubscription", "Kafka has no subscription filters"},
		{true, "sampleRateMillis", "loadscript chooses the interval of its series"},
		{true, "logIntervalMillis", "loadscript chooses the interval of its progress lines"},
		{w.UseRandomizedPayloads, "payloadFile", "useRandomizedPayloads is true"},
		{!w.UseRandomizedPayloads, "randomBytesRatio", "the values come from payloadFile"},
		{w.ProducerRate == 0, "warmupDurationMinutes", "the search for the maximum rate has no warm-up"},
		{w.ProducerRate == 0, "producerIncrementRate", "the search for the maximum rate chooses its own steps"},
		{w.ProducerRate == 0 || w.ProducerIncrementRate == 0, "producerIncrementSeconds", "the rate does not rise in steps"},
		{w.ProducerRate > 0 && w.ProducerIncrementRate == 0, "producerStartRate", "the rate does not rise in steps"},
	} {
		if at := r.at[unapplied.name]; at != nil && unapplied.when {
			list = append(list, plan.Problem{Pos: r.pos(at), Message: unapplied.name + " is not applied: " + unapplied.why})
		}
	}
	slices.SortStableFunc(list, func(a, b plan.Problem) int { return a.Pos.Line - b.Pos.Line })
	return list
}

// Load reads a workload file and, unless driverPath is empty, a driver file, whose client properties it returns too.
// They override the load settings in base. The error is a script.Errors or an *fs.PathError.
func Load(path, driverPath string, base *client.Properties) (*script.Script, *client.Properties, error) {
	d := newDriver()
	d.apply(base)
	fromBase := d.clients
	if driverPath != "" {
		if err := d.load(driverPath); err != nil {
			return &script.Script{}, d.file, err
		}
	}
	src, err := readFile(path)
	if err != nil {
		return &script.Script{}, d.file, err
	}
	s, err := parse(path, src, d)
	if err == nil {
		clientprops.Reconcile(base, fromBase, s.Plan)
		clientprops.Reconcile(d.file, d.clients, s.Plan)
		for _, name := range []string{"auto.offset.reset", "enable.auto.commit", "auto.commit.interval.ms"} {
			if d.file.Has(name) {
				base.Ignore("the driver file sets it too", name)
			}
		}
	}
	return s, d.file, err
}

// Parse parses a workload's text. A payload file is resolved relative to path.
func Parse(path string, text []byte) (*script.Script, error) { return parse(path, text, newDriver()) }

func parse(path string, text []byte, d *driver) (*script.Script, error) {
	r := newParser(path, text)
	w := &workload{KeyDistributor: "NO_KEY", WarmupDurationMinutes: 1, ProducerStartRate: 10_000, ProducerIncrementSeconds: 60}
	r.read(w, text)
	if len(r.errors) == 0 {
		r.crossCheck(w)
	}
	var p *plan.Plan
	if len(r.errors) == 0 {
		p = r.plan(w, d)
		for _, pr := range p.Check() {
			r.report(pr.Pos, pr.Message, "", pr.Example)
		}
	}
	if len(r.errors) > 0 {
		return &script.Script{}, r.errors
	}
	slices.SortStableFunc(d.notes, func(a, b plan.Problem) int { return a.Pos.Line - b.Pos.Line })
	return &script.Script{Plan: p, Doc: p.Title, Notes: append(r.notes(w), d.notes...)}, nil
}

// parser holds the state for parsing one file.
type parser struct {
	path   string
	lines  []string
	at     map[string]*yaml.Node // the keys seen
	errors script.Errors
	// confidential means that the file may hold a secret, so errors give positions but quote no lines.
	confidential bool
}

// secretNames matches the settings that hold secrets. A driver file may be passed as the workload by mistake.
var secretNames = regexp.MustCompile(`(?i)passw|secret|token|credential|jaas|driverClass|bootstrap|(api|access)[._-]?key`)

func newParser(path string, text []byte) *parser {
	return &parser{path: path, lines: strings.Split(string(text), "\n"), at: map[string]*yaml.Node{},
		confidential: secretNames.Match(text)}
}

// line returns a line by its number, or "".
func (r *parser) line(n int) string {
	if n < 1 || n > len(r.lines) {
		return ""
	}
	return r.lines[n-1]
}

func (r *parser) sortedErrors() script.Errors {
	slices.SortStableFunc(r.errors, func(a, b script.Diagnostic) int { return a.Pos.Line - b.Pos.Line })
	return r.errors
}

func (r *parser) pos(n *yaml.Node) plan.Pos {
	if n == nil {
		return plan.Pos{File: r.path, Line: 1, Column: 1}
	}
	return plan.Pos{File: r.path, Line: max(n.Line, 1), Column: max(n.Column, 1)}
}

func (r *parser) report(pos plan.Pos, msg, suggest, example string) {
	d := script.Diagnostic{Pos: pos, Width: 1, Message: msg, Suggest: suggest, Example: example}
	if !r.confidential {
		d.Source = strings.TrimRight(r.line(pos.Line), "\r")
		rest := d.Source[min(pos.Column-1, len(d.Source)):]
		d.Width = max(len(strings.TrimRight(regexp.MustCompile(`^[^:#]*`).FindString(rest), " ")), 1)
	}
	r.errors = append(r.errors, d)
}

// placeholder matches an environment variable reference with a default. The default is always used, because a load
// never depends on the environment.
var placeholder = regexp.MustCompile(`^\$\{\w+:-([^}]*)\}$`)

var yamlLine = regexp.MustCompile(`line (\d+): (.*)`)

// settings returns the file's key-value pairs, and reports an error if it is not a mapping.
func (r *parser) settings(text []byte, what string) (pairs [][2]*yaml.Node) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		pos, msg := r.pos(nil), strings.TrimPrefix(err.Error(), "yaml: ")
		if m := yamlLine.FindStringSubmatch(msg); m != nil {
			pos.Line, _ = strconv.Atoi(m[1])
			pos.Line = max(pos.Line, 1)
			msg = m[2]
		}
		if strings.Contains(msg, "anchor") { // the message quotes the name, which may be a password that starts with *
			msg = "unknown anchor; quote a value that starts with *"
		}
		r.report(pos, "invalid YAML: "+msg, "", "")
		return nil
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		example := "topics: 1\nmessageSize: 1024"
		if what == "driver" {
			example = "replicationFactor: 3"
		}
		r.report(r.pos(nil), fmt.Sprintf("invalid %s file: want a mapping of settings", what), "", example)
		return nil
	}
	list := doc.Content[0].Content
	for i := 0; i+1 < len(list); i += 2 {
		pairs = append(pairs, [2]*yaml.Node{list[i], list[i+1]})
	}
	return pairs
}

// read applies the keys one by one, so that each error has a position.
func (r *parser) read(w *workload, text []byte) {
	for _, pair := range r.settings(text, "workload") {
		name, value := pair[0], pair[1]
		j := slices.IndexFunc(keys, func(k key) bool { return k.name == name.Value })
		if j < 0 {
			r.unknown(name)
			continue
		}
		if r.at[name.Value] != nil {
			r.report(r.pos(name), fmt.Sprintf("%s is given twice", name.Value), "", "")
			continue
		}
		r.at[name.Value] = name
		if m := placeholder.FindStringSubmatch(value.Value); m != nil {
			value.Value = m[1]
		}
		if err := keys[j].set(w, value); err != nil {
			r.report(r.pos(value), fmt.Sprintf("%s: %v", name.Value, err), "", keys[j].example)
		}
	}
}

func (r *parser) unknown(name *yaml.Node) {
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	suggest := diag.Nearest(name.Value, names)
	example := ""
	for _, k := range keys {
		if k.name == suggest {
			example = k.example
		}
	}
	r.report(r.pos(name), fmt.Sprintf("unknown workload setting %q", name.Value), suggest, example)
}

// crossCheck validates the constraints between keys.
func (r *parser) crossCheck(w *workload) {
	for _, name := range []string{"topics", "partitionsPerTopic", "messageSize", "subscriptionsPerTopic",
		"producersPerTopic", "producerRate", "testDurationMinutes"} {
		if r.at[name] != nil {
			continue
		}
		for _, k := range keys {
			if k.name == name {
				r.report(r.pos(nil), fmt.Sprintf("%s is missing: %s", name, k.doc), "", k.example)
			}
		}
	}
	if w.SubscriptionsPerTopic > 0 && r.at["consumerPerSubscription"] == nil {
		r.report(r.pos(r.at["subscriptionsPerTopic"]),
			"consumerPerSubscription is missing: members of each consumer group", "", "consumerPerSubscription: 1")
	}
	if r.at["testDurationMinutes"] != nil && w.TestDurationMinutes == 0 {
		r.report(r.pos(r.at["testDurationMinutes"]), "testDurationMinutes must be above 0", "", "testDurationMinutes: 15")
	}
	if w.Topics*max(w.SubscriptionsPerTopic, 1) > maxFlows {
		r.report(r.pos(r.at["topics"]),
			fmt.Sprintf("%d topics with %d subscriptions each are more than %s", w.Topics, w.SubscriptionsPerTopic,
				humanize.Count(maxFlows)), "", "topics: 100")
	}
	if w.ConsumerBacklogSizeGB > 0 && w.SubscriptionsPerTopic == 0 {
		r.report(r.pos(r.at["consumerBacklogSizeGB"]), "a backlog needs consumers that drain it", "", "subscriptionsPerTopic: 1")
	}
	if !w.UseRandomizedPayloads && w.PayloadFile == "" {
		r.report(r.pos(r.at["messageSize"]), "no values: set payloadFile or useRandomizedPayloads", "",
			"useRandomizedPayloads: true\nrandomBytesRatio: 0.5")
	}
}

// payload reads the payload file from the workload's directory, its parent (the benchmark keeps payload/ next to
// workloads/), or the current directory.
func (r *parser) payload(w *workload) []byte {
	dir := filepath.Dir(r.path)
	for _, place := range []string{dir, filepath.Dir(filepath.Clean(dir)), "."} {
		path := w.PayloadFile
		if !filepath.IsAbs(path) {
			path = filepath.Join(place, path)
		}
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		text, err := io.ReadAll(io.LimitReader(f, plan.MaxValueBytes+1))
		f.Close()
		if err != nil {
			continue
		}
		if len(text) != w.MessageSize {
			r.report(r.pos(r.at["payloadFile"]),
				fmt.Sprintf("%s has %d bytes, but messageSize is %d", path, len(text), w.MessageSize), "",
				fmt.Sprintf("messageSize: %d", len(text)))
		}
		return text
	}
	r.report(r.pos(r.at["payloadFile"]),
		fmt.Sprintf("file not found: %s; searched the workload's directory, its parent and the current directory",
			w.PayloadFile), "", "useRandomizedPayloads: true\nrandomBytesRatio: 0.5")
	return nil
}

var invalidTopicChars = regexp.MustCompile(`[^a-zA-Z0-9._-]+`)

// plan converts the workload to one scenario, preceded by a producer-only one if it has a backlog.
func (r *parser) plan(w *workload, d *driver) *plan.Plan {
	name := cmp.Or(w.Name, strings.TrimSuffix(filepath.Base(r.path), filepath.Ext(r.path)))
	p := &plan.Plan{Script: r.path, Title: "workload of the Open Messaging Benchmark: " + name}
	value := plan.Value{Kind: "bytes", Size: w.MessageSize, Compressible: 1 - w.RandomBytesRatio}
	if !w.UseRandomizedPayloads {
		value = (plan.Value{Kind: "pool", Size: w.MessageSize, Path: w.PayloadFile})
		if len(r.errors) == 0 {
			value.Pool = [][]byte{r.payload(w)}
		}
	}
	s := plan.Scenario{Name: name, Pos: r.pos(r.at["name"]), Arrivals: plan.Uniform, Drain: drain, Seed: 1, Stages: []plan.Stage{},
		Verify: d.invariants()}
	base := strings.Trim(invalidTopicChars.ReplaceAllString(name, "-"), "-.")
	base = cmp.Or(base[:min(len(base), 200)], "omb")
	for i := range w.Topics {
		t := plan.Topic{Name: fmt.Sprintf("%s-%d", base, i), Pos: r.pos(r.at["topics"]),
			Partitions: w.PartitionsPerTopic, Replication: d.replication, Config: d.topic}
		s.Produce = append(s.Produce, d.produce(plan.Produce{Topic: t, Pos: r.pos(r.at["producersPerTopic"]),
			Producers: w.ProducersPerTopic, Value: value, Key: w.key()}))
		for j := range w.SubscriptionsPerTopic {
			s.Consume = append(s.Consume, plan.Consume{Topic: t, Pos: r.pos(r.at["subscriptionsPerTopic"]),
				Group: fmt.Sprintf("%s-sub-%d", t.Name, j), Members: w.ConsumerPerSubscription,
				Isolation: d.clients.Isolation, Start: d.start, Commit: d.commit(), Protocol: "classic",
				ClientID: d.clients.ConsumerID, Fetch: d.clients.Fetch})
		}
	}
	if w.ConsumerBacklogSizeGB > 0 {
		p.Scenarios = append(p.Scenarios, r.backlog(w, s))
	}
	test, warmup := minutes(w.TestDurationMinutes), minutes(w.WarmupDurationMinutes)
	if w.ProducerRate > 0 {
		if w.ConsumerBacklogSizeGB > 0 {
			s.Backlog, s.Drain = true, drainBacklog
		}
		s.Warmup = warmup
		if w.fullSpeed() {
			s.Executor = &plan.Executor{Kind: plan.ExecutorFullSpeed, Pos: r.pos(r.at["producerRate"]), Duration: warmup + test}
		} else {
			s.Stages = r.stages(w, warmup, test)
		}
	} else {
		s.Executor = r.maxRateSearch(s, test)
		s.Executor.StartRate = w.ProducerStartRate
	}
	p.Scenarios = append(p.Scenarios, s)
	return p
}

// fullSpeed reports whether the rate means full speed: no cluster reaches it, and the benchmark's producer blocks on
// backpressure.
func (w *workload) fullSpeed() bool {
	return w.ProducerRate >= fullSpeedRate && w.ProducerIncrementRate == 0
}

// stages returns a constant load, or steps from the start rate to the final rate, which is then held.
func (r *parser) stages(w *workload, warmup, test time.Duration) (list []plan.Stage) {
	hold := func(name string, d time.Duration, rate float64) {
		list = append(list, plan.Stage{Kind: "hold", Name: name, Pos: r.pos(r.at["producerRate"]), Duration: d, From: rate, To: rate})
	}
	if w.ProducerIncrementRate == 0 || w.ProducerStartRate >= w.ProducerRate {
		hold("test", warmup+test, w.ProducerRate)
		return list
	}
	left, each, rate := test, time.Duration(w.ProducerIncrementSeconds*float64(time.Second)), w.ProducerStartRate
	for rate < w.ProducerRate && left > each && len(list) < maxSteps {
		hold(fmt.Sprintf("step-%d", len(list)+1), each, rate)
		left, rate = left-each, rate+w.ProducerIncrementRate
	}
	hold(fmt.Sprintf("step-%d", len(list)+1), left, min(rate, w.ProducerRate))
	list[0].Duration += warmup
	return list
}

// backlog returns the scenario that fills the topics before the consumers start. The benchmark sums the backlog over
// all subscriptions.
func (r *parser) backlog(w *workload, s plan.Scenario) plan.Scenario {
	s.Name += ", backlog"
	s.Consume = nil
	records := int64(math.Ceil(w.ConsumerBacklogSizeGB * (1 << 30) / float64(w.MessageSize) / float64(w.SubscriptionsPerTopic)))
	if w.ProducerRate == 0 || w.fullSpeed() {
		s.Executor = &plan.Executor{Kind: plan.ExecutorRecords, Pos: r.pos(r.at["consumerBacklogSizeGB"]), Records: records}
		return s
	}
	length := time.Duration(math.Ceil(float64(records) / w.ProducerRate * 1e9))
	s.Stages = []plan.Stage{{Kind: "hold", Name: "backlog", Pos: r.pos(r.at["consumerBacklogSizeGB"]), Duration: length,
		From: w.ProducerRate, To: w.ProducerRate}}
	return s
}

// maxRateSearch searches for the highest sustainable rate. Above it, latency from the intended send time grows without
// bound. The test duration allows about ten probes.
func (r *parser) maxRateSearch(s plan.Scenario, test time.Duration) *plan.Executor {
	e := &plan.Executor{Kind: plan.ExecutorFindMaxRate, Pos: r.pos(r.at["producerRate"]), StartRate: 10_000, Tolerance: 0.05,
		Hold: min(max(test/10, 10*time.Second), time.Minute)}
	metrics := []string{"produce.latency"}
	if len(s.Consume) > 0 {
		metrics = append(metrics, "e2e.latency")
	}
	for _, m := range metrics {
		e.SLO = append(e.SLO, plan.Threshold{Expr: m + ".p99 < 1s", Pos: e.Pos, Metric: m, Stat: "p99", Op: "<", Value: 1e9})
	}
	return e
}

func (w *workload) key() plan.Key {
	switch w.KeyDistributor {
	case "KEY_ROUND_ROBIN":
		return plan.Key{Kind: "round_robin", N: distributedKeys}
	case "RANDOM_NANO":
		return plan.Key{Kind: "uniform", N: distributedKeys}
	}
	return plan.Key{Kind: "none"}
}

func minutes(m float64) time.Duration { return time.Duration(math.Round(m * float64(time.Minute))) }

func textField(field func(*workload) *string) func(*workload, *yaml.Node) error {
	return func(w *workload, v *yaml.Node) error {
		if v.Kind != yaml.ScalarNode || len(v.Value) > 200 ||
			strings.ContainsFunc(v.Value, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xFFFD }) {
			return errors.New("must be one short line of text")
		}
		*field(w) = v.Value
		return nil
	}
}

func integer(lo, hi int, field func(*workload) *int) func(*workload, *yaml.Node) error {
	return func(w *workload, v *yaml.Node) error {
		n, err := strconv.ParseInt(v.Value, 10, 64)
		if v.Kind != yaml.ScalarNode || err != nil || n < int64(lo) || n > int64(hi) {
			return fmt.Errorf("must be a whole number from %d to %s, not %q", lo, humanize.Count(int64(hi)), v.Value)
		}
		*field(w) = int(n)
		return nil
	}
}

func number(lo, hi float64, field func(*workload) *float64) func(*workload, *yaml.Node) error {
	return func(w *workload, v *yaml.Node) error {
		f, err := strconv.ParseFloat(v.Value, 64)
		if v.Kind != yaml.ScalarNode || err != nil || !(f >= lo && f <= hi) {
			return fmt.Errorf("must be a number from %v to %s, not %q", lo, strconv.FormatFloat(hi, 'f', -1, 64), v.Value)
		}
		*field(w) = f
		return nil
	}
}

// ignored validates a setting that parser.notes reports as not applied.
func ignored(lo, hi float64) func(*workload, *yaml.Node) error {
	return number(lo, hi, func(*workload) *float64 { return new(float64) })
}

// onlyZero rejects an unsupported setting unless it is 0.
func onlyZero(_ *workload, v *yaml.Node) error {
	if v.Value != "0" {
		return errors.New("is not supported: producers keep running while a backlog is drained")
	}
	return nil
}

func boolean(field func(*workload) *bool) func(*workload, *yaml.Node) error {
	return func(w *workload, v *yaml.Node) error {
		value := strings.ToLower(v.Value) // YAML also allows TRUE and True
		if v.Kind != yaml.ScalarNode || value != "true" && value != "false" {
			return fmt.Errorf("must be true or false, not %q", v.Value)
		}
		*field(w) = value == "true"
		return nil
	}
}

func distributor(w *workload, v *yaml.Node) error {
	known := []string{"NO_KEY", "KEY_ROUND_ROBIN", "RANDOM_NANO"}
	if v.Kind != yaml.ScalarNode || !slices.Contains(known, v.Value) {
		return fmt.Errorf("must be one of %s, not %q", strings.Join(known, ", "), v.Value)
	}
	w.KeyDistributor = v.Value
	return nil
}
