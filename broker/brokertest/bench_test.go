package brokertest_test

import (
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kfake"
)

// scope is a test whose cleanups run when end is called.
type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *scope) end() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
}

func startKfake(t testing.TB, brokers int) []string {
	c, err := kfake.NewCluster(kfake.NumBrokers(brokers), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.ListenAddrs()
}

func startStreamBus(t testing.TB, brokers int) []string {
	return brokertest.Start(t, brokertest.Brokers(brokers), brokertest.Topic("orders", 1)).Addrs()
}

// BenchmarkBrokertest_FirstRecord reports the median time from nothing to an acknowledged record, beside kfake's.
func BenchmarkBrokertest_FirstRecord(b *testing.B) {
	for name, brokers := range map[string]int{"brokers=1": 1, "brokers=3": 3} {
		b.Run(name, func(b *testing.B) {
			took := map[string][]time.Duration{}
			for b.Loop() {
				for unit, start := range map[string]func(testing.TB, int) []string{"ms": startStreamBus, "kfake-ms": startKfake} {
					s, begin := &scope{TB: b}, time.Now()
					produce(s, client(s, start(s, brokers)), "a")
					took[unit] = append(took[unit], time.Since(begin))
					s.end()
				}
			}
			for unit, all := range took {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2].Seconds()*1000, unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkBrokertest_Memory reports the peak memory of a process that runs 100 brokers, each with a client and a record.
func BenchmarkBrokertest_Memory(b *testing.B) {
	testenv.Heavy(b)
	for b.Loop() {
		s := &scope{TB: b}
		for range 100 {
			produce(s, client(s, startStreamBus(s, 1)), "a")
		}
		s.end()
	}
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	if runtime.GOOS == "linux" { // KiB; macOS reports bytes
		usage.Maxrss <<= 10
	}
	b.ReportMetric(float64(usage.Maxrss>>20), "peak-MiB")
	b.ReportMetric(0, "ns/op")
}
