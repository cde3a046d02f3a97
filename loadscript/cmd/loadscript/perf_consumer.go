package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/flow/consume"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/clientprops"
	"github.com/streambus/streambus/wire/client"
)

const consumerPerfLong = `Takes the command line of Kafka's kafka-consumer-perf-test, and prints the same columns. The former flags --messages,
--broker-list and --consumer.config work too. As in that tool, one member of a group reads and commits, and a timeout
ends the test with a warning and exit code 0. A group in which an application is running is refused.`

// consumerPerf holds the flags of consumer-perf-test.
type consumerPerf struct {
	perfFlags
	include, group, dateFormat       string
	fetchSize                        int
	timeoutMs, intervalMs            int64
	fromLatest, detailed, hideHeader bool

	// pattern is set by check, and like Java's matches whole names.
	pattern *regexp.Regexp
}

func newConsumerPerf(stdout, stderr io.Writer) *cobra.Command {
	f := &consumerPerf{}
	cmd := f.command(&cobra.Command{
		Use: "consumer-perf-test [flags]", Short: "Run a kafka-consumer-perf-test command line", Long: consumerPerfLong,
		Example: `  loadscript consumer-perf-test --bootstrap-server localhost:9092 \
      --topic perf --num-records 1000000`,
	}, func(cmd *cobra.Command) error { return f.run(cmd.Context(), stdout, stderr) })
	flags := cmd.Flags()
	flags.StringVar(&f.include, "include", "", "read the existing topics that match this regular `expression`, instead of --topic")
	flags.StringVar(&f.group, "group", "", "`name` of the consumer group (default: perf-consumer- and a random number)")
	flags.IntVar(&f.fetchSize, "fetch-size", 0, "most `bytes` to fetch from one partition in a request (default 1048576)")
	flags.BoolVar(&f.fromLatest, "from-latest", false, "start at the end of the partitions that have no committed offset")
	flags.Int64Var(&f.timeoutMs, "timeout", 10000, "stop after this many `milliseconds` without a record")
	flags.BoolVar(&f.detailed, "show-detailed-stats", false, "print a line for each reporting interval, instead of one at the end")
	flags.Int64Var(&f.intervalMs, "reporting-interval", 5000, "`milliseconds` between the lines of --show-detailed-stats")
	flags.StringVar(&f.dateFormat, "date-format", "yyyy-MM-dd HH:mm:ss:SSS", "`pattern` of the times, as for Java's SimpleDateFormat")
	flags.BoolVar(&f.hideHeader, "hide-header", false, "omit the names of the columns")
	flags.Bool("version", false, "print version information")
	flags.Int("socket-buffer-size", 0, noEffect+"the kernel sizes the socket buffers")
	flags.Int("threads", 0, noEffect+"one consumer reads, as in Kafka's tool")
	flags.Int("num-fetch-threads", 0, noEffect+"the consumer fetches from all brokers at once")
	flags.Bool("new-consumer", false, noEffect+"there is only one kind of consumer")
	return cmd
}

func (f *consumerPerf) check() (err error) {
	if f.include != "" {
		if f.pattern, err = regexp.Compile("^(?:" + f.include + ")$"); err != nil {
			return usagef("--include: %v", err)
		}
	}
	if _, err := formatJavaDate(f.dateFormat, time.Time{}); err != nil {
		return usagef("--date-format: %v", err)
	}
	switch {
	case (f.topic == "") == (f.include == ""):
		return usagef("give exactly one of --topic and --include")
	case f.timeoutMs < 1 || f.intervalMs < 1:
		return usagef("--timeout and --reporting-interval must be at least 1")
	}
	return nil
}

// read returns the consumer that the flags and the properties describe.
func (f *consumerPerf) read(properties *client.Properties) consume.CountedRead {
	d := clientprops.Defaults(properties, plan.Defaults{ConsumerID: "perf-consumer-client"})
	flow := plan.Consume{
		Topic: plan.Topic{Name: f.topic}, Group: cmp.Or(f.group, fmt.Sprint("perf-consumer-", rand.Uint32())),
		ClientID: d.ConsumerID, Isolation: d.Isolation, Fetch: d.Fetch, Commit: plan.Commit{Kind: "every", Every: 5 * time.Second},
		Protocol: strings.ToLower(properties.TakeUnlisted("group.protocol")),
	}
	if f.fromLatest {
		flow.Start = "latest"
	}
	properties.Ignore("--from-latest decides it", "auto.offset.reset")
	if properties.Take("enable.auto.commit") == "false" {
		flow.Commit.Kind = "none"
	} else {
		clientprops.Milliseconds(properties, "auto.commit.interval.ms", &flow.Commit.Every, 100*time.Millisecond, plan.MaxDuration)
	}
	clientprops.Reconcile(properties, d, &plan.Plan{Scenarios: []plan.Scenario{{Consume: []plan.Consume{flow}}}})
	timeout := time.Duration(min(f.timeoutMs, plan.MaxDuration.Milliseconds())) * time.Millisecond
	return consume.CountedRead{Flow: flow, Pattern: f.pattern, Records: f.records, Timeout: timeout}
}

// perfColumns follow the two columns that say which period a line covers.
const perfColumns = "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"

func (f *consumerPerf) run(ctx context.Context, stdout, stderr io.Writer) error {
	if err := f.check(); err != nil {
		return err
	}
	if f.fetchSize != 0 {
		f.properties = append(f.properties, fmt.Sprint("max.partition.fetch.bytes=", f.fetchSize))
	}
	config, files, err := f.connect()
	if err != nil {
		return err
	}
	read := f.read(files.config)
	if p := read.Flow.Protocol; p != "" && !slices.Contains(plan.ProtocolChoices, p) {
		return usagef("group.protocol must be classic or consumer")
	}
	files.outcomes(stderr)
	switch {
	case f.hideHeader:
	case f.detailed:
		fmt.Fprintln(stdout, "time, threadId,", perfColumns)
	default:
		fmt.Fprintln(stdout, "start.time, end.time,", perfColumns)
	}
	var reported consume.ReadTotals
	read.Progress = func(t consume.ReadTotals) {
		if f.detailed && t.At.Sub(cmp.Or(reported.At, t.Start)).Milliseconds() >= f.intervalMs {
			fmt.Fprintln(stdout, f.line(reported, t))
			reported = t
		}
	}
	t, err := read.Run(ctx, config)
	switch {
	case errors.Is(err, consume.ErrNotRead):
		return usagef("%v", err)
	case err != nil && ctx.Err() == nil:
		return &exit{code: plan.ExitUnreachable, msg: err.Error()}
	case t.Records < f.records && ctx.Err() == nil:
		output.Printf(stderr, "WARNING: only %d of %d records were read, because none arrived for %d ms; --timeout sets that limit\n",
			t.Records, f.records, f.timeoutMs)
	}
	if t.At.After(reported.At) {
		fmt.Fprintln(stdout, f.line(reported, t))
	}
	if f.printMetrics {
		fmt.Fprintf(stdout, "\nrecords-consumed-total : %d\nbytes-consumed-total   : %d\npolls-total            : %d\n", t.Records, t.Bytes, t.Polls)
	}
	if ctx.Err() != nil {
		return &exit{code: plan.ExitSignal, msg: context.Cause(ctx).Error()}
	}
	return nil
}

// line returns the totals of t, with the rates since an earlier line, or since the start if that is the zero value.
func (f *consumerPerf) line(earlier, t consume.ReadTotals) string {
	// check has accepted the format.
	first, _ := formatJavaDate(f.dateFormat, t.Start)
	second, _ := formatJavaDate(f.dateFormat, t.At)
	if f.detailed {
		first, second = second, "0"
	}
	const mb = 1 << 20
	elapsed, joining := max(t.At.Sub(cmp.Or(earlier.At, t.Start)), time.Millisecond), t.Joining-earlier.Joining
	fetching := max(elapsed-joining, time.Millisecond)
	size, records := float64(t.Bytes-earlier.Bytes)/mb, float64(t.Records-earlier.Records)
	return fmt.Sprintf("%s, %s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f", first, second,
		float64(t.Bytes)/mb, size/elapsed.Seconds(), t.Records, records/elapsed.Seconds(),
		joining.Milliseconds(), fetching.Milliseconds(), size/fetching.Seconds(), records/fetching.Seconds())
}

// javaDateFields maps the fields of SimpleDateFormat to layouts of package time.
var javaDateFields = map[string]string{
	"yyyy": "2006", "yy": "06", "MMMM": "January", "MMM": "Jan", "MM": "01", "M": "1", "dd": "02", "d": "2", "EEEE": "Monday",
	"EEE": "Mon", "HH": "15", "hh": "03", "h": "3", "a": "PM", "mm": "04", "m": "4", "ss": "05", "s": "5", "SSS": ".000",
	"z": "MST", "Z": "-0700", "X": "Z07", "XX": "Z0700", "XXX": "Z07:00",
}

var javaDateToken = regexp.MustCompile(`'[^']*'|y+|M+|d+|E+|H+|h+|m+|s+|S+|X+|[a-zA-Z']`)

func formatJavaDate(pattern string, t time.Time) (text string, err error) {
	text = javaDateToken.ReplaceAllStringFunc(pattern, func(token string) string {
		if token[0] == '\'' && len(token) > 1 {
			return cmp.Or(strings.Trim(token, "'"), "'")
		}
		if javaDateFields[token] == "" {
			err = fmt.Errorf("%s is not supported: use %s", token, strings.Join(slices.Sorted(maps.Keys(javaDateFields)), " "))
		}
		return strings.TrimPrefix(t.Format(javaDateFields[token]), ".")
	})
	return text, err
}
