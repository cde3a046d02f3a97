package bench

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/benchrun"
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
		alone, _ := startWithFault(s, program(s), slowDisk, func(string) []string { return nil })
		leader := startTrioWithFault(s, [3]string{program(s), program(s), program(s)}, slowDisk, nil).servers[0]
		check(s, harness.CreateTopic(leader.Addr, harness.Topic{Name: topic, Partitions: 1, Replicas: []int32{1, 2, 3},
			Settings: []string{"min.insync.replicas=3"}}))
		check(s, alone.AwaitReady(s.Context()))
		check(s, harness.CreateTopic(alone.Addr, harness.Topic{Name: topic, Partitions: 1}))
		p := producers{n: 1, partitions: 1, records: 1, bytes: 1 << 10, inFlight: 1}
		c := leader.measured(s, p.to(s, leader.Addr))
		c.Baselines = []benchrun.Baseline{{Name: "single", Load: alone.timed(p.to(s, alone.Addr))}}
		return c
	})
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
