package runner

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// outage stands between a run and its broker, and imitates restarts.
type outage struct {
	dial  kclient.Dial
	mu    sync.Mutex
	conns []net.Conn
	until time.Time
}

func newOutage(opts *Options) *outage {
	o := &outage{dial: opts.Dial}
	opts.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := o.dial(ctx, network, addr)
		o.mu.Lock()
		defer o.mu.Unlock()
		if err == nil && time.Now().Before(o.until) {
			_ = conn.Close()
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}
		if err == nil {
			o.conns = append(o.conns, conn)
		}
		return conn, err
	}
	return o
}

// begin closes all connections, and refuses new ones for d.
func (o *outage) begin(d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.conns {
		_ = c.Close()
	}
	o.conns, o.until = nil, time.Now().Add(d)
}

// lightLoad holds 20 records a second, with a direct consumer.
func lightLoad(d time.Duration, thresholds ...plan.Threshold) *plan.Plan {
	return load(withGroup(1), func(sc *plan.Scenario) {
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: d, From: 20, To: 20}}
		sc.Consume[0].Group, sc.Thresholds = "", thresholds
	})
}

var (
	recoversSoon = plan.Threshold{Expr: "recovery.time < 5s", Metric: "recovery.time", Op: "<", Value: 5e9}
	quickOutside = plan.Threshold{Expr: "produce.latency.max < 2s", Metric: "produce.latency", Stat: "max", Op: "<", Value: 2e9,
		OutsideFaults: true}
)

func TestIncidentsAreObserved(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		lasts time.Duration // negative: nothing happens
		want  string
		code  plan.ExitCode
	}{
		"a healthy cluster has no recovery time": {-1, "", plan.ExitThreshold},
		"a restart between two polls":            {0, "broker 0 disconnected", plan.ExitPass},
		"an unreachable cluster":                 {4 * time.Second, "broker 0 down", plan.ExitPass},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
				if o := newOutage(&opts); c.lasts >= 0 {
					time.AfterFunc(6200*time.Millisecond, func() { o.begin(c.lasts) })
				}
				res := Run(t.Context(), lightLoad(18*time.Second, recoversSoon, quickOutside), opts)
				var names []string
				for _, r := range res.Scenarios[0].Recoveries {
					names = append(names, r.Fault)
					if !r.Incident || r.EndNs-r.BeginNs < int64(c.lasts) || r.UnavailableNs < int64(c.lasts*3/4) || r.RecoveryNs < 0 {
						t.Errorf("%+v", r)
					}
				}
				if got := strings.Join(names, ", "); got != c.want || res.Verdict.ExitCode != int(c.code) {
					t.Errorf("incidents %q, verdict %+v", got, res.Verdict)
				}
			})
		})
	}
}

// A script with faults exempts those from its thresholds, and not what else happens.
func TestIncidentAmongFaultsExemptsNothing(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		o := newOutage(&opts)
		time.AfterFunc(5*time.Second, func() { o.begin(4 * time.Second) })
		p := lightLoad(16*time.Second, quickOutside)
		sc := &p.Scenarios[0]
		sc.Consume[0].Group = "billing"
		newProtocol(sc)
		sc.Faults = []plan.Fault{{Kind: "rebalance", Group: "billing", Join: 1, At: 15 * time.Second}}
		res := Run(t.Context(), p, opts)
		if res.Verdict.ExitCode != int(plan.ExitThreshold) || !res.Scenarios[0].Recoveries[0].Incident {
			t.Errorf("verdict %+v, recoveries %+v", res.Verdict, res.Scenarios[0].Recoveries)
		}
	})
}

// The broker loses records that the consumer has already received, which only reading back can show.
func TestLossInAnIncidentIsFound(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, b *mock.Broker, opts Options) {
		o := newOutage(&opts)
		time.AfterFunc(4*time.Second, func() {
			o.begin(0)
			b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
				b.KeepControl()
				for _, topic := range r.(*kmsg.FetchRequest).Topics {
					for i := range topic.Partitions {
						topic.Partitions[i].FetchOffset = max(topic.Partitions[i].FetchOffset, 20)
					}
				}
				return nil, nil, false
			})
		})
		p := lightLoad(6 * time.Second)
		sc := &p.Scenarios[0]
		sc.Produce[0].Topic.Partitions, sc.Consume[0].Topic.Partitions = 1, 1
		if res := Run(t.Context(), p, opts); res.Verdict.ExitCode != int(plan.ExitInvariant) {
			t.Errorf("verdict %+v", res.Verdict)
		}
	})
}

func TestOperationHoldsTheLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rate := plan.Threshold{Expr: "produce.rate > 18/s", Metric: "produce.rate", Op: ">", Value: 18}
	windows := plan.Threshold{Expr: "errors.rate <= 0%", Metric: "errors.rate", Op: "<=", Window: 3 * time.Second, OfWindows: 1}
	for name, c := range map[string]struct {
		err    error
		outage time.Duration
		code   plan.ExitCode
	}{
		"it succeeds":              {outage: time.Second},
		"it fails":                 {err: errors.New("exit status 3"), code: plan.ExitInvalid},
		"its incident outlasts it": {outage: 12 * time.Second, code: plan.ExitInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
				o := newOutage(&opts)
				opts.Operation = &Operation{Name: "upgrade", Timeout: 5 * time.Second,
					Run: func(context.Context, func(context.Context)) (string, error) {
						time.Sleep(10 * time.Second)
						o.begin(c.outage)
						return "done", c.err
					}}
				res := Run(t.Context(), lightLoad(8*time.Second, rate, windows), opts)
				sc := res.Scenarios[0]
				length := time.Duration(sc.Stages[0].EndNs)
				if res.Verdict.ExitCode != int(c.code) || length < 14*time.Second || length > time.Minute ||
					sc.Totals.Offered != int64(20*length.Seconds()) {
					t.Errorf("verdict %+v; %d records offered in %s", res.Verdict, sc.Totals.Offered, length)
				}
				if !slices.ContainsFunc(sc.Validity.Findings, func(f report.Finding) bool { return f.Name == "upgrade" && f.Pass == (c.err == nil) }) {
					t.Errorf("findings %+v", sc.Validity.Findings)
				}
			})
		})
	}
}

// The command only begins the roll, like `kubectl rollout restart`.
func TestOperationAwaitsItsRestarts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		after time.Duration // from the command to the restart
		want  string
	}{
		"the restart follows": {20 * time.Second, "1"},
		"it does not":         {time.Hour, "0, but not broker 0"},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
				o := newOutage(&opts)
				opts.Operation = &Operation{Name: "upgrade", Timeout: 30 * time.Second, Restarts: AllBrokers,
					Run: func(context.Context, func(context.Context)) (string, error) {
						restart := time.AfterFunc(c.after, func() { o.begin(time.Second) })
						t.Cleanup(func() { restart.Stop() })
						return "done", nil
					}}
				res := Run(t.Context(), lightLoad(8*time.Second), opts)
				findings := res.Scenarios[0].Validity.Findings
				if res.Verdict.Pass != (c.want == "1") ||
					!slices.ContainsFunc(findings, func(f report.Finding) bool { return f.Name == "brokers restarted" && f.Measured == c.want }) {
					t.Errorf("verdict %+v, findings %+v", res.Verdict, findings)
				}
			})
		})
	}
}

// Applications with the Java client's defaults outlast this restart, so a drill does too.
func TestDrillOutlastsALongRestart(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		o := newOutage(&opts)
		time.AfterFunc(6*time.Second, func() { o.begin(40 * time.Second) })
		res := Run(t.Context(), lightLoad(55*time.Second, recoversSoon), opts)
		if total := res.Scenarios[0].Totals; total.Acked != total.Offered {
			t.Errorf("%+v", total)
		}
	})
}

func TestVerifiesWithoutTheBootstrapBroker(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		const seed = "bootstrap:9092"
		dial, broker, began := opts.Dial, opts.Brokers[0], time.Now()
		opts.Brokers = []string{seed}
		opts.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == seed && time.Since(began) > 3*time.Second {
				return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
			}
			return dial(ctx, network, broker)
		}
		o := newOutage(&opts)
		time.AfterFunc(4*time.Second, func() { o.begin(0) })
		if res := Run(t.Context(), lightLoad(6*time.Second), opts); !res.Verdict.Pass || len(res.Scenarios[0].Recoveries) != 1 {
			t.Errorf("verdict %+v, recoveries %+v", res.Verdict, res.Scenarios[0].Recoveries)
		}
	})
}

func TestMergeHasIncidents(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, b *mock.Broker, opts Options) {
		o := newOutage(&opts)
		time.AfterFunc(9*time.Second, func() { o.begin(3 * time.Second) })
		sc := mergeOne(t, onlySegment(t, fakeBroker{b.Cluster, opts.Dial}, lightLoad(20*time.Second, recoversSoon)))
		if r := sc.Recoveries; len(r) != 1 || r[0].Fault != "broker 0 down" || r[0].UnavailableNs < 2e9 || sc.ExitCode != 0 {
			t.Errorf("recoveries %+v, reasons %q", r, sc.Reasons)
		}
	})
}

// A load balancer or Docker's port mapping accepts connections for a broker that is down, and then closes them.
func TestRestartBehindAProxy(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		o, began := newOutage(&opts), time.Now()
		dial := opts.Dial
		opts.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if since := time.Since(began); since < 4*time.Second || since > 8*time.Second {
				return dial(ctx, network, addr)
			}
			client, proxy := net.Pipe()
			go func() {
				_, _ = proxy.Read(make([]byte, 4096))
				_ = proxy.Close()
			}()
			return client, nil
		}
		time.AfterFunc(4100*time.Millisecond, func() { o.begin(0) })
		if res := Run(t.Context(), lightLoad(12*time.Second), opts); !res.Verdict.Pass {
			t.Errorf("verdict %+v, notes %q", res.Verdict, res.Scenarios[0].Notes)
		}
	})
}
