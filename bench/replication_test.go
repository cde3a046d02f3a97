package bench

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/wire"
)

// slowDisk is the failpoint request that delays each write and each sync by 1 ms. A commit is one of each.
const slowDisk = "1 delay=1ms full=false skew=0s\n"

// BenchmarkReplication_Ack sends one record at a time with acks=all, on disks that take 2 ms for a commit. It alternates
// between a partition with three replicas and a standalone broker. x-single-p50 is the ratio of the median latencies:
// about 2 if the leader and its followers flush in series, and about 1 if they flush concurrently.
func BenchmarkReplication_Ack(b *testing.B) {
	b.Run("flush=2ms/replicas=3", func(b *testing.B) {
		single := startSlow(b, "listeners=PLAINTEXT://127.0.0.1:0")
		createTopic(b, single.addr, topic, 1)
		measure(b, oneAtATime(b, startSlowCluster(b)), "single", oneAtATime(b, single), nil)
	})
}

// oneAtATime sends a record of 1 KiB and waits for its acknowledgement, for a round.
func oneAtATime(b *testing.B, s *server) side {
	frames := requests(topic, 0, 1, 1, 1<<10)
	return side{s, func() (t bare.Tally) {
		c, err := dial(s.addr)
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		var body []byte
		for begin := time.Now(); time.Since(begin) < *round; t.Ops++ {
			sent := time.Now()
			if _, err = c.Write(frames[0]); err == nil {
				body, err = readFrame(c, body)
			}
			t.Latency.Add(time.Since(sent))
			if err == nil {
				err = produceError(body)
			}
			if err != nil {
				b.Fatal(err)
			}
			t.Bytes += int64(len(frames[0]))
		}
		return t
	}}
}

// startSlow starts a broker with a slow disk, which ends with the benchmark.
func startSlow(b *testing.B, settings ...string) *server {
	b.Helper()
	return serve(b, slowCommand(b, settings...), "broker is ready")
}

func slowCommand(b *testing.B, settings ...string) *exec.Cmd {
	b.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		b.Fatal(err)
	}
	parent, child := os.NewFile(uintptr(fds[0]), "failpoints"), os.NewFile(uintptr(fds[1]), "failpoints")
	if _, err := parent.WriteString(slowDisk); err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(*program, "broker", "--data-dir", filepath.Join(processDir(b), "data"))
	for _, s := range append(settings, "http.listeners=", "commit.log.file.bytes=16777216") {
		cmd.Args = append(cmd.Args, "--set", s)
	}
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{child}
	b.Cleanup(func() {
		if cmd.Process != nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
		_, _ = parent.Close(), child.Close()
	})
	return cmd
}

// startSlowCluster starts three brokers with slow disks, and returns the leader of a partition that all three replicate.
func startSlowCluster(b *testing.B) *server {
	b.Helper()
	addresses := freeAddresses(b, 6)
	clients, peers := addresses[:3], addresses[3:]
	servers := make([]*server, 3)
	var started sync.WaitGroup // each broker waits for the others
	for i := range servers {
		cmd := slowCommand(b, fmt.Sprint("node.id=", i+1), fmt.Sprintf("listeners=PLAINTEXT://%s,BROKERS://%s", clients[i], peers[i]),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
			"controller.quorum.bootstrap.servers="+strings.Join(peers, ","), "min.insync.replicas=3")
		started.Go(func() { servers[i] = serve(b, cmd, "broker is ready") })
	}
	if started.Wait(); b.Failed() {
		b.FailNow()
	}
	leader := &server{cmd: servers[0].cmd, addr: clients[0]}
	var created wire.CreateTopicsResponse
	call(b, leader.addr, 5, &wire.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []wire.CreateTopicsRequestTopic{{
		Name: topic, NumPartitions: -1, ReplicationFactor: -1,
		Assignments: []wire.CreateTopicsRequestAssignment{{BrokerIDs: []int32{1, 2, 3}}},
	}}}, &created)
	if created.Topics[0].ErrorCode != wire.CodeNone {
		b.Fatal(created)
	}
	return leader
}

// freeAddresses returns loopback addresses on which nothing listens.
func freeAddresses(b *testing.B, n int) (all []string) {
	b.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		all = append(all, l.Addr().String())
	}
	return all
}
