package main

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/clientprops"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/wire/client"
)

const producerPerfLong = `Takes the command line of Kafka's kafka-producer-perf-test, and prints the same final line. The former flags
--producer-props and --producer.config work too. As in that tool, --throughput is an upper limit, latency counts from the
actual send, the defaults are those of the Java client, and the topic is kept.

--verify, --out and --skip-topic-check are loadscript's own. A record that is not acknowledged fails the test,
with the exit codes of run.`

// producerPerf holds the flags of producer-perf-test.
type producerPerf struct {
	perfFlags
	throughput             float64
	size, keyRange         int
	payloadFile, delimiter string
	monotonic, verify      bool
	transactionalID        string
	transactionMs          int32
	warmup, seed           int64
	skipTopicCheck         bool
	keys, out              string
}

func newProducerPerf(stdout, stderr io.Writer) *cobra.Command {
	f := &producerPerf{}
	cmd := f.command(&cobra.Command{
		Use: "producer-perf-test [flags]", Short: "Run a kafka-producer-perf-test command line", Long: producerPerfLong,
		Example: `  loadscript producer-perf-test --topic perf --num-records 1000000 \
      --record-size 1024 --throughput -1 \
      --producer-props bootstrap.servers=localhost:9092 acks=all`,
	}, func(cmd *cobra.Command) error { return f.run(cmd, stdout, stderr) })
	flags := cmd.Flags()
	flags.Float64Var(&f.throughput, "throughput", 0, "highest `rate` in records per second, or -1 for no limit (required)")
	flags.IntVar(&f.size, "record-size", 0, "send random letters of this many `bytes`")
	flags.StringVar(&f.payloadFile, "payload-file", "", "send the payloads of this `file`, in a random order")
	flags.StringVar(&f.delimiter, "payload-delimiter", `\n`, "regular `expression` that separates the payloads")
	flags.BoolVar(&f.monotonic, "payload-monotonic", false, "send the numbers 0, 1, 2, … as text")
	flags.StringVar(&f.transactionalID, "transactional-id", "", "produce in transactions with this `ID`")
	flags.Int32Var(&f.transactionMs, "transaction-duration-ms", 3000, "produce in transactions of at most this many `milliseconds`")
	flags.Int64Var(&f.warmup, "warmup-records", 0, "report this `number` of the records apart from the steady state")
	flags.StringVar(&f.keys, "key-distribution", "none", "keys: `none|range|random`")
	flags.IntVar(&f.keyRange, "record-key-range", 0, "`number` of different keys")
	flags.Int64Var(&f.seed, "random-seed", 0, "`seed` of the keys and payloads")
	flags.Int64("reporting-interval", 0, noEffect+"loadscript shows its own progress on stderr")
	flags.BoolVar(&f.verify, "verify", false, "stamp the records, read them back, and fail if any is lost, duplicated, reordered or corrupt")
	flags.StringVar(&f.out, "out", "", "also write the report and the result files into this `directory`")
	addSkipTopicCheck(flags, &f.skipTopicCheck)
	return cmd
}

func (f *producerPerf) run(cmd *cobra.Command, stdout, stderr io.Writer) error {
	if err := f.check(); err != nil {
		return err
	}
	config, files, err := f.connect()
	if err != nil {
		return err
	}
	p, err := f.plan(files.config, cmd.Flags().Changed("transaction-duration-ms"))
	if err != nil {
		return err
	}
	opts := runOptions{Brokers: config.Brokers, Security: config.Security, Properties: files.outcomes(stderr), Out: f.out,
		Format: "kafka-perf", Stdout: stdout, Stderr: stderr, SkipTopicCheck: f.skipTopicCheck}
	res, code := measure(cmd.Context(), p, opts)
	if res != nil {
		code = plan.Worse(code, f.deliver(res, opts))
	}
	if code != plan.ExitPass {
		return &exit{code: code}
	}
	return nil
}

// deliver prints the final line of each phase.
func (f *producerPerf) deliver(res *report.Results, opts runOptions) plan.ExitCode {
	var lines strings.Builder
	stdout := opts.Stdout
	opts.Stdout = &lines
	code := deliver(res, opts)
	text := lines.String()
	if f.warmup > 0 {
		first, rest, _ := strings.Cut(text, "\n")
		text = strings.Replace(first, "records sent", "warmup records sent", 1) + "\n" +
			strings.Replace(rest, "records sent", "steady state records sent", 1)
	}
	_, err := io.WriteString(stdout, text)
	if err == nil && f.printMetrics {
		err = output.WriteVerdict(stdout, res, nil, colored(stdout))
	} else if err == nil && code != plan.ExitPass {
		// Only the summary has the errors of the brokers.
		err = output.WriteVerdict(opts.Stderr, res, nil, colored(opts.Stderr))
	}
	if err != nil {
		output.Printf(opts.Stderr, "loadscript: print summary: %v\n", err)
		return plan.Worse(code, plan.ExitInternal)
	}
	return code
}

// perfKeys maps the values of --key-distribution to kinds of plan.Key.
var perfKeys = map[string]string{"none": "none", "range": "round_robin", "random": "uniform"}

func (f *producerPerf) check() error {
	payloads := slices.DeleteFunc([]bool{f.size != 0, f.payloadFile != "", f.monotonic}, func(given bool) bool { return !given })
	switch {
	case f.topic == "":
		return usagef("--topic is required")
	case f.throughput == 0 || math.IsNaN(f.throughput) || math.IsInf(f.throughput, 0):
		return usagef("--throughput is required: give records per second, or -1 for no limit")
	case len(payloads) != 1 || f.size < 0:
		return usagef("give exactly one of --record-size (at least 1), --payload-file and --payload-monotonic")
	case f.warmup < 0 || f.warmup >= f.records:
		return usagef("--warmup-records must be from 0 to less than --num-records")
	case f.transactionMs < 1:
		return usagef("--transaction-duration-ms must be at least 1")
	case perfKeys[f.keys] == "":
		return usagef("--key-distribution %s: must be none, range or random", f.keys)
	case f.keyRange < 0 || (f.keys == "none") != (f.keyRange == 0):
		return usagef("--key-distribution range and random need a --record-key-range of at least 1, and none takes no range")
	}
	return nil
}

// javaProducer holds the defaults of Kafka 4's producer, with the client ID of the tool.
var javaProducer = plan.Defaults{ProducerID: "perf-producer-client", Acks: "all", Compression: "none",
	Linger: 5 * time.Millisecond, BatchBytes: plan.JavaBatchSize}

// plan returns a scenario for the warm-up, if there is one, and a scenario for the other records.
func (f *producerPerf) plan(properties *client.Properties, transactional bool) (*plan.Plan, error) {
	d := clientprops.Defaults(properties, javaProducer)
	flow := plan.Produce{
		Topic: plan.Topic{Name: f.topic, Keep: true}, Producers: 1, NoProbes: true, NoStamps: !f.verify, JavaBatch: true,
		Key:  plan.Key{Kind: perfKeys[f.keys], N: f.keyRange, Format: "decimal"},
		Acks: d.Acks, Idempotent: d.Acks == "all" && !d.NoIdempotence, Compression: d.Compression, Linger: d.Linger,
		ClientID: d.ProducerID, InFlight: d.InFlight, DeliveryTimeout: d.DeliveryTimeout, Hash: d.Hash, NoLinger: d.NoLinger,
	}
	var err error
	if flow.Value, err = f.value(); err != nil {
		return nil, usagef("--payload-file: %v", err)
	}
	flow.BatchBytes = max(d.BatchBytes, flow.SmallestBatch())
	id := f.transactionalID
	if id == "" {
		id = properties.TakeUnlisted("transactional.id")
	}
	if transactional || id != "" {
		flow.Transaction = &plan.Txn{ID: id, Records: math.MaxInt32, UntilResponse: true,
			MaxAge: time.Duration(f.transactionMs) * time.Millisecond}
	}
	p := &plan.Plan{Script: "producer-perf-test"}
	add := func(name string, records int64) {
		s := plan.Scenario{
			Name: name, Produce: []plan.Produce{flow}, Arrivals: plan.Uniform, Drain: time.Minute,
			Seed: uint64(f.seed), SeedGiven: true, Stream: len(p.Scenarios),
			Executor:   &plan.Executor{Kind: plan.ExecutorRecords, Records: records, Throttle: max(f.throughput, 0)},
			Thresholds: []plan.Threshold{{Expr: "errors.rate <= 0%", Metric: "errors.rate", Op: "<="}},
		}
		if f.verify {
			s.Verify = s.GuaranteedInvariants()
		}
		p.Scenarios = append(p.Scenarios, s)
	}
	if f.warmup > 0 {
		add("warmup", f.warmup)
	}
	if f.monotonic {
		flow.Value.Lo = f.warmup
	}
	add("produce", f.records-f.warmup)
	if problems := p.Check(); len(problems) > 0 {
		return nil, usagef("%s", problems[0].Message)
	}
	clientprops.Reconcile(properties, d, p)
	return p, nil
}

// maxPayloadFile limits the memory that the payloads take.
const maxPayloadFile = 1 << 30

func (f *producerPerf) value() (v plan.Value, err error) {
	switch {
	case f.monotonic:
		return plan.Value{Kind: plan.ValueSeq}, nil
	case f.size > 0:
		return plan.Value{Kind: plan.ValueBytes, Size: f.size, Letters: true}, nil
	}
	delimiter, err := regexp.Compile(f.delimiter)
	if err != nil {
		return v, fmt.Errorf("--payload-delimiter: %w", err)
	}
	if st, err := os.Stat(f.payloadFile); err == nil && (st.Size() > maxPayloadFile || !st.Mode().IsRegular()) {
		return v, fmt.Errorf("%s must be a regular file of at most %s", f.payloadFile, plan.FormatSize(maxPayloadFile))
	}
	text, err := os.ReadFile(f.payloadFile)
	if err != nil {
		return v, err
	}
	text = textfile.ToUTF8(text)
	v = plan.Value{Kind: plan.ValuePool, Path: f.payloadFile, Samples: true}
	start, sum := 0, 0
	for _, gap := range append(delimiter.FindAllIndex(text, -1), []int{len(text), len(text)}) {
		if payload := text[start:gap[0]]; len(payload) > 0 {
			v.Pool, sum = append(v.Pool, payload), sum+len(payload)
		}
		start = gap[1]
	}
	if sum == 0 {
		return v, fmt.Errorf("%s has no payloads", f.payloadFile)
	}
	v.Size = sum / len(v.Pool)
	rand.New(rand.NewPCG(uint64(f.seed), 0)).Shuffle(len(v.Pool), func(i, j int) { v.Pool[i], v.Pool[j] = v.Pool[j], v.Pool[i] })
	return v, nil
}
