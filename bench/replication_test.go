package bench

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/benchrun"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

// slowDisk is the failpoint request that delays each write and each sync by 1 ms. A commit is one of each.
const slowDisk = "1 delay=1ms full=false skew=0s\n"

// BenchmarkReplication_Ack sends one record at a time with acks=all, on disks that take 2 ms for a commit. It alternates
// between a partition with three replicas and a standalone broker. x-single-p50 is the ratio of the median latencies:
// about 2 if the leader and its followers flush in series, and about 1 if they flush concurrently.
func BenchmarkReplication_Ack(b *testing.B) {
	testenv.Heavy(b)
	benchrun.Run(b, "flush=2ms/replicas=3", func(s *benchrun.Scope) benchrun.Case {
		alone, leader := startSlow(s, func(string) []string { return nil }), startSlowCluster(s)
		check(s, alone.AwaitReady(s.Context()))
		check(s, harness.CreateTopic(alone.Addr, harness.Topic{Name: topic, Partitions: 1}))
		p := producers{n: 1, partitions: 1, records: 1, bytes: 1 << 10, inFlight: 1}
		c := leader.measured(s, p.to(s, leader.Addr))
		c.Baselines = []benchrun.Baseline{{Name: "single", Load: alone.timed(p.to(s, alone.Addr))}}
		return c
	})
}

// startSlow starts a broker with a slow disk, which ends with the benchmark. settings receives its client address.
func startSlow(b testing.TB, settings func(addr string) []string) *server {
	b.Helper()
	s, _ := startWithFault(b, program(b), slowDisk, settings)
	return s
}

// startWithFault starts a broker that ends with the benchmark, and returns the connection that takes further failpoint
// requests.
func startWithFault(b testing.TB, program, fault string, settings func(addr string) []string) (*server, *os.File) {
	b.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(b, err)
	parent, inherited := os.NewFile(uintptr(fds[0]), "failpoints"), os.NewFile(uintptr(fds[1]), "failpoints")
	b.Cleanup(func() { _, _ = parent.Close(), inherited.Close() })
	_, err = parent.WriteString(fault)
	check(b, err)
	return startDedicated(b, func(dir, addr string) (*exec.Cmd, error) {
		cmd, err := harness.StreamBus(program, append(settings(addr), "commit.log.file.bytes=16777216")...)(dir, addr)
		if err == nil {
			cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{inherited}
		}
		return cmd, err
	}), parent
}

// startSlowCluster starts three brokers with slow disks, and returns the leader of a partition that all three replicate.
func startSlowCluster(b testing.TB) *server {
	b.Helper()
	peers := []string{freeAddr(b), freeAddr(b), freeAddr(b)}
	var servers []*server
	for i, peer := range peers {
		servers = append(servers, startSlow(b, func(addr string) []string {
			return append(child.Member{ID: i + 1, Client: addr, Peer: peer}.Settings(peers...), "min.insync.replicas=3")
		}))
	}
	for _, s := range servers {
		check(b, s.AwaitReady(b.Context()))
	}
	check(b, harness.CreateTopic(servers[0].Addr, harness.Topic{Name: topic, Partitions: 1, Replicas: []int32{1, 2, 3}}))
	return servers[0]
}
