package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/internal/tempdir"
	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// clusterFlags select the cluster that a run starts.
type clusterFlags struct {
	cluster   string // "local", "local:3", "kafka:3"; empty: StreamBus, as many brokers as the script asks for
	kafkaHome string
}

func (f *clusterFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.cluster, "cluster", "",
		"cluster to start on this machine, as `kind:brokers`: local:3 (StreamBus) or kafka:3; default: local, with as many brokers as the script asks for")
	flags.StringVar(&f.kafkaHome, "kafka-home", os.Getenv("KAFKA_HOME"),
		"`directory` of Apache Kafka 4 or its jars, for --cluster kafka:3 (also KAFKA_HOME)")
	flags.Lookup("kafka-home").DefValue = "" // keep the help independent of the environment
}

// addClusterFlags adds the flags of run and sweep that say which cluster to start, and how to use a cluster.
func (o *runOptions) addClusterFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.Streambus, "streambus", "", "`path` of the streambus binary for the embedded broker")
	o.Cluster.add(flags)
	flags.BoolVar(&o.NewTopics, "only-new-topics", false,
		"exit with code 104 before sending if a target topic exists and was not created or filled by loadscript")
	flags.BoolVar(&o.AllowCapturedTopic, "allow-captured-topic", false, "let replay() write to a topic from which its capture was taken")
	flags.BoolVar(&o.RegisterSchemas, "register-schemas", false, "let replay() register the captured schemas that --schema-registry lacks")
	addSkipTopicCheck(flags, &o.SkipTopicCheck)
	flags.DurationVar(&o.Prepare, "prepare-limit", runner.DefaultPrepare, "give up if setup makes no progress for this `time`")
	o.RegistryFlags.add(flags)
}

func addSkipTopicCheck(flags *pflag.FlagSet, skip *bool) {
	flags.BoolVar(skip, "skip-topic-check", false, "send records even if their format or the partitions of their keys do not fit their topic")
}

// ownCluster returns the options of the cluster that a run starts if it has no brokers.
func (o *runOptions) ownCluster(p *plan.Plan) (cluster.Options, error) {
	own, err := o.Cluster.options(p)
	if err == nil && len(o.Brokers) > 0 && o.Cluster.cluster != "" {
		err = usagef("--cluster %s and --brokers are mutually exclusive", o.Cluster.cluster)
	}
	return own, err
}

// options returns the cluster options for a plan.
func (f *clusterFlags) options(p *plan.Plan) (cluster.Options, error) {
	o := cluster.Options{Kind: cluster.StreamBus, Nodes: 1, KafkaHome: f.kafkaHome}
	var delay time.Duration
	for i := range p.Scenarios {
		if l := p.Scenarios[i].Cluster; l != nil {
			o.Nodes = max(o.Nodes, l.Brokers)
			if l.AutopilotDelay > 0 && (delay == 0 || l.AutopilotDelay < delay) {
				delay = l.AutopilotDelay
				o.Config = []string{fmt.Sprint("autopilot.delay.ms=", max(delay, time.Second).Milliseconds())}
			}
		}
		o.Links = o.Links || (cluster.CanLink && p.Scenarios[i].Injects(plan.OnLink))
		o.Failpoints = o.Failpoints || p.Scenarios[i].Injects(plan.OnFailpoint)
	}
	if f.cluster == "" {
		return o, nil
	}
	kind, count, counted := strings.Cut(f.cluster, ":")
	if counted {
		n, err := strconv.Atoi(count)
		if err != nil || n < 1 {
			return o, usagef("--cluster %s: invalid broker count %q; for example --cluster kafka:3", f.cluster, count)
		}
		o.Nodes = n
	}
	switch kind {
	case "local", cluster.StreamBus:
	case cluster.Kafka:
		if delay > 0 {
			return o, usagef("--cluster %s: the script sets autopilot_delay, and Apache Kafka has no autopilot", f.cluster)
		}
		o.Kind, o.Failpoints = cluster.Kafka, false // Kafka has none; CheckOn rejects faults that need them
	default:
		return o, usagef("--cluster %s: want local, local:3 or kafka:3", f.cluster)
	}
	return o, nil
}

// capabilities describes the run's cluster, for plan.CheckOn.
func capabilities(brokers []string, o cluster.Options) plan.Capabilities {
	links := plan.FaultKinds(plan.OnLink, plan.OnGroup)
	if len(brokers) > 0 {
		// --brokers overrides local(…).
		return plan.Capabilities{Name: "the brokers of --brokers, whose processes the run does not control",
			MaxLocal: plan.MaxClients, Faults: links, Roles: plan.TargetKinds, Unmeasured: "broker.",
			Hint: "loadscript run --cluster local:3 …; for kill and restart, --hook also works"}
	}
	a := plan.Capabilities{
		Name: "one StreamBus broker", Brokers: o.Nodes, MaxLocal: o.Nodes,
		Faults: append(links, plan.FaultKinds(plan.OnProcess)...), Roles: plan.TargetKinds, CanIsolate: true,
		Hint: fmt.Sprintf("loadscript run --cluster local:%d …", o.Nodes+1), LinksNeedLinux: o.Nodes > 1 && !cluster.CanLink,
	}
	if o.Nodes > 1 {
		a.Name = fmt.Sprintf("%d StreamBus brokers", o.Nodes)
	}
	if o.Kind == cluster.StreamBus {
		a.Faults = append(a.Faults, plan.FaultKinds(plan.OnFailpoint, plan.OnData)...)
	}
	if o.Kind == cluster.Kafka {
		a.Name, a.Hint = fmt.Sprintf("%d brokers of Apache Kafka", o.Nodes), fmt.Sprintf("loadscript run --cluster kafka:%d …", o.Nodes+1)
		a.Unmeasured = "broker.goroutines"
	}
	return a
}

// diagnostics converts plan problems to script diagnostics.
func diagnostics(problems []plan.Problem) script.Errors {
	var list script.Errors
	for _, p := range problems {
		d := script.Diagnostic{Pos: p.Pos, Width: 1, Message: p.Message, Example: p.Example}
		text, err := os.ReadFile(p.Pos.File)
		if err != nil {
			text, err = readBundled(p.Pos.File)
		}
		if err == nil { // on error, show only the position
			if lines := strings.Split(string(textfile.ToUTF8(text)), "\n"); p.Pos.Line >= 1 && p.Pos.Line <= len(lines) {
				d.Source = lines[p.Pos.Line-1]
			}
		}
		list = append(list, d)
	}
	return list
}

// startCluster starts the run's cluster.
func startCluster(ctx context.Context, o cluster.Options, opts runOptions, progress *output.Progress) (*cluster.Cluster, error) {
	o.Config = append(o.Config, fmt.Sprint("log.retention.check.interval.ms=", plan.RetentionCheckInterval.Milliseconds()))
	o.Binary = opts.Streambus
	c, err := cluster.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	if !opts.Quiet {
		progress.Note("broker " + c.Describe())
	}
	return c, nil
}

// brokerReserve is what each broker needs besides the records: its reserve, its metadata and its commit log.
const brokerReserve = 128 << 20

// checkDataDir checks the disk of a cluster that the run is about to start against the plan. It only warns, because
// compression may make the data fit, and a run in memory still verifies the records.
func checkDataDir(p *plan.Plan, o cluster.Options, note func(string)) []checks.Result {
	dir := tempdir.OnDisk()
	if _, err := os.Stat(dir); err != nil {
		return nil // starting the cluster reports it
	}
	results := checks.DataDir(dir, p.DiskBytes(o.Nodes)+int64(o.Nodes)*brokerReserve)
	for _, r := range results {
		if !r.Passed && r.Severity == checks.Stop {
			note(fmt.Sprintf("warning: the brokers keep their data in %s (TMPDIR): %s is %s, required %s; %s",
				dir, r.Condition, r.Current, r.Required, r.Do))
		}
	}
	return results
}

// useCluster points the engine at a cluster that the run started.
func useCluster(c *cluster.Cluster, o *runner.Options) {
	o.Brokers, o.Dead, o.Control, o.Peers, o.FreeSpace = c.Addrs(), c.Dead(), c, c.Peers(), c.FreeSpace
	o.BrokerPIDs = func() map[int32]int {
		pids := map[int32]int{}
		for _, n := range c.Nodes() {
			pids[n.ID] = n.PID
		}
		return pids
	}
	o.BrokerHTTP = map[int32]string{}
	for _, n := range c.Nodes() {
		if n.HTTP != "" {
			o.BrokerHTTP[n.ID] = n.HTTP
		}
	}
	o.Cluster.Embedded, o.Cluster.Shared, o.Dedicated = true, true, true
}

// isConfigError reports whether an error from cluster.Start is due to the user's setup.
func isConfigError(err error) bool {
	return errors.Is(err, cluster.ErrNoBinary) || errors.Is(err, cluster.ErrNoKafka)
}
