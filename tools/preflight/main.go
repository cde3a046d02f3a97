// Command preflight checks the machine, the disk, the network and the operational preparations before a benchmark or
// load test. It is the command line of bench/support/checks.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/wire/client"
)

const help = `preflight checks the machine, the disk and the network before a benchmark or load test.

Usage:
  preflight [flags]

The output lists the failed checks with advice, then the measurements of the disk and the network, and ends with a
verdict. A check is fatal only if its failure would invalidate the results or prevent the run. preflight changes no
settings, and it removes the file that it writes in --dir.

Local checks (one second):
  background CPU use, CPU steal, pressure (PSI), CPU governor, turbo, deep idle states, battery power, CPU quota,
  clock source, transparent huge pages, swap, io_uring, and the limits on open files, locked memory and
  memory mappings.

Flags:
  --dir DIR               the test's data directory (default: the current one). Checks the file system, mount options
                          and free space, and writes a file of up to 256 MiB for four seconds. Prints the volume's
                          throughput and IOPS as the broker's settings disk.throughput.bytes.per.second and
                          disk.iops. Measure an idle volume; if it has burst credits, use its baseline instead
  --need-space SIZE       required free space, such as 20GiB (default 1GiB)
  --need-write RATE       required flushed write throughput, such as 200MB/s (default: any)
  --brokers HOST:PORT,..  time 20 ApiVersions round trips to each broker, and try the addresses that they advertise,
                          unless that needs SASL; alias: --bootstrap-server
  --bandwidth             also measure a lower bound on the bandwidth to each broker, by exchanging 16 MiB of
                          Metadata requests for invalid topic names; no topics are created
  --tls                   connect with TLS; no authentication is needed
  --tls-ca FILE           trusted certificates in PEM (implies --tls; default: the system's)
  --command-config FILE   client properties, as for Kafka's tools: the brokers and TLS; flags override it
  --metrics URL,..        URLs that must respond (default: http://HOST:9644/metrics of each broker)
  --baseline DIR          directory of this machine's baseline results (default bin/baseline)
  --rollback-plan FILE    a document that describes how to stop the test and roll back
  --window DURATION       how long to sample background load (default 1s)
  --all                   also list the checks that passed
  --json                  print the results as JSON
  --help                  show this help

Exit code:
  0  ready; there may be warnings
  1  a fatal check failed
  2  usage error
`

// Exit codes.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// output holds the flags that choose the format.
type output struct{ json, all bool }

func (o output) print(w io.Writer, results []checks.Result) error {
	if o.json {
		return checks.JSON(w, results)
	}
	render, width := checks.Summary, columns.Of(w)
	if o.all {
		render = checks.Table
	}
	_, err := io.WriteString(w, render(results, width)+"\n"+checks.Verdict("This machine", results, width))
	return err
}

func parse(args []string, notes io.Writer) (o checks.Options, s client.Security, out output, err error) {
	f := flag.NewFlagSet("preflight", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	size := func(p *int64) func(string) error {
		return func(s string) (err error) {
			*p, err = checks.ParseBytes(s)
			return err
		}
	}
	list := func(p *[]string) func(string) error {
		return func(s string) error {
			for one := range strings.SplitSeq(s, ",") {
				if one = strings.TrimSpace(one); one == "" {
					return errors.New("a list element is empty")
				}
				*p = append(*p, one)
			}
			return nil
		}
	}
	f.StringVar(&o.Dir, "dir", ".", "")
	f.Func("need-space", "", size(&o.NeedSpace))
	f.Func("need-write", "", size(&o.NeedWrite))
	f.Func("brokers", "", list(&o.Brokers))
	f.Func("bootstrap-server", "", list(&o.Brokers))
	f.BoolVar(&o.Bandwidth, "bandwidth", false, "")
	secure := f.Bool("tls", false, "")
	ca := f.String("tls-ca", "", "")
	config := f.String("command-config", "", "")
	f.Func("metrics", "", list(&o.Metrics))
	f.StringVar(&o.Baseline, "baseline", "bin/baseline", "")
	f.StringVar(&o.Rollback, "rollback-plan", "", "")
	f.DurationVar(&o.Window, "window", time.Second, "")
	f.BoolVar(&out.json, "json", false, "")
	f.BoolVar(&out.all, "all", false, "")
	if err := f.Parse(args); err != nil {
		return o, s, out, err
	}
	o.Checklist, o.Limits = true, true
	switch {
	case f.NArg() > 0:
		return o, s, out, fmt.Errorf("%q: preflight takes flags only", f.Arg(0))
	case o.Window < 10*time.Millisecond || o.Window > time.Hour:
		return o, s, out, fmt.Errorf("--window %v: want 10ms to 1h", o.Window)
	}
	if *secure || *ca != "" {
		s.TLS, err = client.TLSFiles{CA: *ca, Flag: "--tls"}.Load()
	}
	if err == nil && *config != "" {
		o.Brokers, err = readProperties(*config, o.Brokers, &s, notes)
	}
	o.DialTLS = s.DialTLS()
	if err == nil && o.Bandwidth && len(o.Brokers) == 0 {
		err = errors.New("--bandwidth needs --brokers")
	}
	return o, s, out, err
}

// advertised checks the addresses to which the brokers send their clients. It has no result if no broker gives its metadata,
// as on a SASL listener.
func advertised(ctx context.Context, brokers []string, s client.Security) []checks.Result {
	const want = "answer, or are in --brokers"
	r := checks.Result{Condition: "advertised addresses", Required: want, Current: want, Severity: checks.Stop, Passed: true}
	err := client.CheckAdvertised(ctx, brokers, s.Opts()...)
	if wrong, ok := errors.AsType[*client.AdvertisedError](err); ok {
		r.Passed, r.Current, r.Do = false, wrong.Advertised+" fails", wrong.Error()
		// A broker that has just failed stays in the metadata until the controller fences it.
		if wrong.OthersWork {
			r.Severity = checks.Warning
		}
	} else if err != nil {
		return nil
	}
	return []checks.Result{r}
}

// readProperties completes the brokers and TLS from a file. The checks do not authenticate.
func readProperties(path string, brokers []string, s *client.Security, notes io.Writer) ([]string, error) {
	p, err := client.ReadProperties(path)
	if err == nil {
		err = p.SecureTLS(s)
	}
	if err != nil {
		return nil, err
	}
	brokers = p.Brokers(brokers)
	if unused := p.Unused(); unused != "" {
		fmt.Fprintln(notes, "note:", unused)
	}
	return brokers, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, security, out, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		if _, err := io.WriteString(stdout, columns.Help(help, columns.Of(stdout))); err != nil {
			return exitFailure
		}
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(columns.Fit(stderr), "preflight: %v\nTry `preflight --help`.\n", err)
		return exitUsage
	}
	results := append(checks.Run(ctx, o), advertised(ctx, o.Brokers, security)...)
	if ctx.Err() != nil {
		fmt.Fprintln(stderr, "preflight: interrupted; temporary files were removed")
		return exitFailure
	}
	if err := out.print(stdout, results); err != nil {
		fmt.Fprintf(columns.Fit(stderr), "preflight: %v\n", err)
		return exitFailure
	}
	if checks.Fatal(results) {
		return exitFailure
	}
	return exitOK
}
