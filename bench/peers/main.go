//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/tempdir"
)

func main() { command.Main("peers", run) }

// plan is the parsed command line.
type plan struct {
	paths
	peers       []string
	round       time.Duration
	idleTime    time.Duration // of the memory load
	count       int
	limit       time.Duration // for repeating what the load release leaves undecided
	cells       regexp.Regexp // selects among the loads of release and scenarios
	warmUpLimit time.Duration // of the load scenarios
	bytes       int64         // per bulk load
	burst       int64         // bytes before a sustained load is measured
	tls         bool
	loads       []string
	fill        bool
	settleTime  time.Duration
	sweepFlags  string // for loadscript sweep, separated by spaces
	sweepDir    string
	table       string // the file for all rows of the load release
}

// only reports whether the run consists of one load.
func (p *plan) only(load string) bool { return slices.Equal(p.loads, []string{load}) }

// clustered reports whether the sides are clusters of three brokers.
func (p *plan) clustered() bool {
	return slices.Contains(p.loads, replicatedLoad) || slices.Contains(p.loads, scenariosLoad)
}

// backedBytes returns how much memory to back: enough for the page cache of the brokers' bulk loads and for their heaps.
func (p *plan) backedBytes() int64 {
	switch {
	case !p.fill:
		return 0
	case p.clustered():
		return replicas * (p.bytes + p.burst + 2<<30)
	}
	return max(2*p.bytes, p.bytes+p.burst) + 4<<30
}

// shortLoads names the loads of short.go in -loads.
const shortLoads = "short"

func parse(args []string, errs io.Writer) (*plan, error) {
	p, all := &plan{}, append([]string{shortLoads}, loadNames()...)
	f := flag.NewFlagSet("peers", flag.ContinueOnError)
	f.SetOutput(errs)
	f.DurationVar(&p.round, "round", time.Second, "duration of each short load or scenario; the rate and steady loads take 30 times as long")
	f.DurationVar(&p.idleTime, "idle", time.Minute, "how long the memory load leaves the brokers idle; 0 skips that measurement")
	f.IntVar(&p.count, "count", 3, "rounds")
	f.DurationVar(&p.limit, "limit", 30*time.Minute, "how long the load release repeats undecided rows after -count rounds")
	f.TextVar(&p.cells, "bench", regexp.MustCompile(""), "`regexp` that narrows the load scenarios or release, such as '20 MB/s, 16 partitions'")
	f.DurationVar(&p.warmUpLimit, "warm-up", 10*time.Minute, "how long the load scenarios waits for stable figures from Kafka; 0 skips all warm-up")
	f.StringVar(&p.baseline, "baseline", "", "another streambus program to compare with")
	f.BoolVar(&p.fill, "fill", true, "have a virtual machine's host back the memory for the page cache first; without it, Kafka is slowed")
	f.DurationVar(&p.settleTime, "settle", 2500*time.Millisecond, "how long the disk must not stall before a sustained load")
	mib := f.Int64("mib", 3200, "MiB that a bulk load produces; the warm-up is scaled by it too")
	burst := f.Int64("burst", 4096, "MiB that a broker may absorb faster than it sustains; a sustained load sends them first")
	f.BoolVar(&p.tls, "tls", false, "use TLS on every listener")
	optional := []string{codecsLoad, sweepLoad, replicatedLoad, scenariosLoad, releaseLoad}
	loads := f.String("loads", strings.Join(all, ","), "loads to run; there are also "+strings.Join(optional, ", "))
	f.StringVar(&p.sweepFlags, "sweep", "", "further flags for loadscript sweep, such as --rates and --repeat")
	f.StringVar(&p.sweepDir, "out", "bin/benchmarks/sweep", "directory for the chart and the reports of the sweep")
	f.StringVar(&p.table, "table", "", "`file` for the figures of all rows of the load release")
	bin := f.String("bin", "bin", "directory with streambus, loadscript and peers-kafka (or set KAFKA_JARS)")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if p.round <= 0 || p.count < 1 || *mib < 16 || *burst < 1 {
		return nil, errors.New("want a positive -round, -count and -burst, and a -mib of at least 16")
	}
	p.burst = *burst << 20
	p.bytes, p.loads, p.peers = *mib<<20, strings.Split(*loads, ","), f.Args()
	for _, name := range p.loads {
		if known := slices.Concat(all, optional); !slices.Contains(known, name) {
			return nil, fmt.Errorf("%s: no such load; want one of %s", name, strings.Join(known, ", "))
		}
	}
	for _, name := range []string{shortLoads, codecsLoad, sweepLoad, scenariosLoad} {
		if p.tls && slices.Contains(p.loads, name) {
			return nil, fmt.Errorf("the load %s does not support -tls: select others with -loads", name)
		}
	}
	if p.clustered() && (len(p.loads) > 1 || p.baseline != "") {
		return nil, errors.New("the loads replicated and scenarios start clusters of their own: run each without other loads and without -baseline")
	}
	if slices.Contains(p.loads, releaseLoad) && (len(p.loads) > 1 || p.baseline == "") {
		return nil, errors.New("the load release compares two builds: run it without other loads, and name the older build with -baseline")
	}
	for _, name := range p.peers {
		if name != "kafka" && name != "nats" && name != "none" {
			return nil, fmt.Errorf("%s: no such peer; want kafka, nats or none", name)
		}
	}
	p.streambus, p.loadscript = filepath.Join(*bin, "streambus"), filepath.Join(*bin, "loadscript")
	p.jars = cmp.Or(os.Getenv("KAFKA_JARS"), filepath.Join(*bin, "peers-kafka"))
	if err := p.kafkaMissing(); err != nil && len(p.peers) == 0 {
		fmt.Fprintf(errs, "skipping Kafka: %v\n", err)
		p.peers = []string{"nats"}
	}
	var err error
	p.self, err = os.Executable()
	return p, err
}

func run(ctx context.Context, args []string, out, errs io.Writer) (err error) {
	if len(args) > 0 && args[0] == serveNATS {
		return runNATS(ctx, args[1:])
	}
	p, err := parse(args, errs)
	if err != nil {
		return err
	}
	if err := p.check(p.chosen()); err != nil {
		return err
	}
	backed, release, err := bare.KeepBacked(p.backedBytes())
	if err != nil {
		return fmt.Errorf("back the memory (-fill=false skips this): %w", err)
	}
	defer release()
	root, err := os.MkdirTemp(tempdir.OnDisk(), "streambus-peers-")
	if err != nil {
		return err
	}
	s := &suite{plan: p, root: root, errs: errs, began: time.Now(), got: results{}}
	defer func() { err = errors.Join(err, s.stop(func(*side) bool { return true }), os.RemoveAll(root)) }()
	if p.tls {
		if p.certs, err = harness.NewCertificates(p.streambus, root); err != nil {
			return err
		}
	}
	sides := p.chosen()
	p.describe(out, sides, backed)
	for i := range sides {
		if err := s.start(ctx, &sides[i]); err != nil {
			return fmt.Errorf("%s: %w", sides[i].name, err)
		}
	}
	if slices.Contains(p.loads, shortLoads) {
		if err := s.short(ctx); err != nil {
			return err
		}
		if err := reportShort(out, s.got); err != nil {
			return err
		}
	}
	if slices.Contains(p.loads, codecsLoad) {
		if err := s.codecs(ctx, out); err != nil {
			return fmt.Errorf("load %s: %w", codecsLoad, err)
		}
	}
	if err := s.stop(func(x *side) bool { return !x.sustained }); err != nil {
		return err
	}
	if slices.Contains(p.loads, sweepLoad) {
		if err := s.sweep(ctx, out); err != nil || len(p.loads) == 1 {
			return err
		}
	}
	if p.only(releaseLoad) {
		return s.release(ctx, out)
	}
	if p.only(scenariosLoad) {
		return s.scenarios(ctx, out)
	}
	measure := s.sustained
	if p.only(replicatedLoad) {
		measure = s.replicated
	}
	if err := measure(ctx); err != nil {
		return err
	}
	return reportSustained(out, s.got, p.tls)
}

// chosen returns the sides for the selected peers and loads.
func (p *plan) chosen() []side {
	sides := p.sides()
	if p.clustered() {
		sides = p.clusters()
	}
	return slices.DeleteFunc(sides, func(s side) bool {
		family, _, _ := strings.Cut(s.name, "-")
		switch {
		case s.name == baseline:
			return p.baseline == ""
		case s.name == pageCache && slices.Contains(p.loads, codecsLoad):
			return false
		case !s.sustained && !slices.Contains(p.loads, shortLoads):
			return true
		}
		return len(p.peers) > 0 && family != "streambus" && !slices.Contains(p.peers, family)
	})
}

// check reports missing programs before anything is measured.
func (p *plan) check(sides []side) error {
	for _, name := range []string{p.streambus, p.loadscript, cmp.Or(p.baseline, p.streambus)} {
		if _, err := os.Stat(name); err != nil {
			return fmt.Errorf("%w (make build)", err)
		}
	}
	if slices.ContainsFunc(sides, func(s side) bool { return s.name == "kafka" }) {
		return p.kafkaMissing()
	}
	return nil
}

// kafkaMissing returns an error if Java or Kafka's jars are missing.
func (p *paths) kafkaMissing() error {
	if _, err := exec.LookPath("java"); err != nil {
		return fmt.Errorf("%w (install a JDK, or leave Kafka out: PEERS=nats)", err)
	}
	if _, err := os.Stat(p.jars); err != nil {
		return fmt.Errorf("%w (sh bench/peers/install.sh, or leave Kafka out: PEERS=nats)", err)
	}
	return nil
}

// describe prints settings and versions as comments, which do not keep benchstat from comparing two runs.
func (p *plan) describe(out io.Writer, sides []side, backed int64) {
	described, warmUp := settings, fmt.Sprintf("%d MiB are written to each side before it is measured, and a whole burst before the sustained loads", p.warmBytes()>>20)
	switch {
	case p.only(replicatedLoad):
		described, warmUp = replicatedSettings, replicatedWarmUp
	case p.only(scenariosLoad):
		described, warmUp = scenariosSettings, p.scenariosWarmUp()
	case p.only(sweepLoad):
		described = sweepSettings
	case p.only(releaseLoad):
		described, warmUp = "steady loads of 16 KB batches with acks=all, and a consumer at the tail", "a bulk load precedes each partition count"
	}
	fmt.Fprintf(out, "pkg: github.com/streambus/streambus/bench/peers\n# settings: %s\n", described)
	if p.tls {
		fmt.Fprintf(out, "# tls: %s\n", tlsSettings)
	}
	if p.fill {
		fmt.Fprintf(out, "# memory-before: %d MiB of free memory are touched first and stay backed by the host\n", backed>>20)
	}
	fmt.Fprintf(out, "# warm-up: %s\n", warmUp)
	if p.only(scenariosLoad) {
		fmt.Fprintf(out, "# round: %v\n# overload: a run is interrupted if its setup and drain exceed %v\n", p.round, scenarioOvertime)
	} else {
		fmt.Fprintf(out, "# sustained: %d MiB\n# burst: %d MiB\n# round: %v\n# idle: %g s\n",
			p.bytes>>20, p.burst>>20, p.round, p.idleTime.Seconds())
		fmt.Fprintf(out, "# overload: a round in which a record takes more than %v has latencies of +Inf\n", overloadLatency)
	}
	for _, s := range sides {
		fmt.Fprintf(out, "# settings-%s: %s\n", s.name, s.settings)
		if s.name == "kafka" && !p.only(sweepLoad) && !p.only(codecsLoad) && !p.only(scenariosLoad) {
			fmt.Fprintf(out, "# settings-sustained-%s: the same, with %s on its topics\n", kafkaFlush, flushSetting)
		}
		if s.name == streambus && slices.ContainsFunc(loads, func(l load) bool { return p.runs(pageCache, l) }) {
			fmt.Fprintf(out, "# settings-sustained-%s: the same, with %s on its topics\n", pageCache, noFlushSetting)
		}
	}
	if jars, _ := filepath.Glob(filepath.Join(p.jars, "kafka_2.13-*.jar")); len(jars) > 0 { // the pattern is valid
		fmt.Fprintf(out, "# version-kafka: %s\n", strings.TrimSuffix(filepath.Base(jars[0]), ".jar"))
	}
	if p.baseline != "" {
		version, _ := exec.Command(p.baseline, "--version").Output() // a broken program fails later, at start
		fmt.Fprintf(out, "# version-baseline: %s (%s)\n", filepath.Base(p.baseline), strings.Join(strings.Fields(string(version)), " "))
	}
	fmt.Fprintf(out, "# version-nats: v%s\n", server.VERSION)
}
