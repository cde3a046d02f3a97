//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/bench/internal/harness"
)

func TestReportPairsRounds(t *testing.T) {
	all := results{streambus: {{"start/all": 1}, {"start/all": 6}}, "kafka": {{"start/all": 2}, {"start/all": 3}},
		pageCache: {{"produce/client": 80}}}
	var out bytes.Buffer
	if err := reportShort(&out, all); err != nil {
		t.Fatal(err)
	}
	const name = "BenchmarkPeer/measure=start-s/driver=all/better=less/peer=kafka/streambus=fsync\t1\t"
	want := name + "1 streambus\t2 peer\t0.5 x-peer\n" + name + "6 streambus\t3 peer\t2 x-peer\n" +
		"BenchmarkPeer/measure=produce-MB_s/driver=client/better=more/peer=none/streambus=page-cache\t1\t80 streambus\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

// counter is a driver whose produce instantly accepts atOnce values.
type counter struct {
	driver
	atOnce, bytes int
}

func (c *counter) create(context.Context, string, int, ...string) error { return nil }

func (c *counter) produce(_ context.Context, _ string, values [][]byte) (int, error) {
	c.bytes += c.atOnce * len(values[0])
	return c.atOnce, nil
}

func (c *counter) consume(context.Context, string, int) error { return nil }

func (c *counter) offer(context.Context, string, harness.FixedRate) (_, _ []time.Duration, _ error) {
	return nil, nil, nil
}

// Warm-up must write over 1 GiB at any speed, because StreamBus writes its first GiB to new commit log files.
func TestEachSideIsWarmedUp(t *testing.T) {
	for _, atOnce := range []int{10_000, 30_000, 3_000_000} {
		c := &counter{atOnce: atOnce}
		p, err := parse([]string{"none"}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if err := (&meter{plan: p, b: &broker{d: c}, got: figures{}}).warm(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c.bytes <= 1<<30 {
			t.Errorf("%d values at a time: %d bytes are written", atOnce, c.bytes)
		}
	}
}

// TestNATSDriver runs all driver operations against an in-process NATS server.
func TestNATSDriver(t *testing.T) {
	addr, err := harness.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	s, err := newNATS(filepath.Join(t.TempDir(), "data"), addr, true)
	if err != nil {
		t.Fatal(err)
	}
	go s.Start()
	defer func() {
		s.Shutdown()
		s.WaitForShutdown()
	}()
	if !s.ReadyForConnections(20 * time.Second) {
		t.Fatal("the server is not ready")
	}
	d := openNATS(addr)
	defer d.close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := d.create(ctx, "t", 1); err != nil {
		t.Fatal(err)
	}
	short, stop := context.WithTimeout(ctx, 50*time.Millisecond)
	defer stop()
	n, err := d.produce(short, "t", harness.Values(recordBytes))
	if err != nil {
		t.Fatalf("%d records produced: %v", n, err)
	}
	if n > 0 { // a busy machine may not get to the first one in time
		if err := d.consume(ctx, "t", n); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.remove(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	if err := d.create(ctx, "r", 1); err != nil {
		t.Fatal(err)
	}
	acks, received, err := d.offer(ctx, "r", harness.FixedRate{Rate: rate, Records: 100, Values: harness.Values(recordBytes)})
	if err != nil || len(acks) != 100 || len(received) != 100 {
		t.Fatalf("%d acknowledged, %d received of 100: %v", len(acks), len(received), err)
	}
	for i := range acks {
		if acks[i] <= 0 || received[i] <= 0 {
			t.Errorf("record %d was acknowledged %v and received %v after it was due", i, acks[i], received[i])
		}
	}
}

func TestSetupErrors(t *testing.T) {
	p := &plan{paths: paths{streambus: "/nowhere/streambus"}}
	if err := p.check(p.sides()); err == nil || !strings.Contains(err.Error(), "make build") {
		t.Errorf("got %v", err)
	}
	if err := (&paths{jars: "/nowhere"}).kafkaMissing(); err == nil || !strings.Contains(err.Error(), "leave Kafka out") {
		t.Errorf("got %v", err)
	}
	if err := run(t.Context(), []string{"nats", "rabbit"}, io.Discard, io.Discard); err == nil ||
		!strings.Contains(err.Error(), "rabbit: no such peer") {
		t.Errorf("an unknown peer: %v", err)
	}
	for args, want := range map[string]string{"-loads 1MB,2MB": "2MB: no such load",
		"-loads 1MB,replicated": "without other loads", "-tls": "short does not support -tls"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestOnlyTheSidesInUseAreStarted(t *testing.T) {
	for args, want := range map[string]string{
		"nats":                              "streambus-fsync streambus-page-cache nats nats-sync",
		"-loads 1MB kafka nats":             "streambus-fsync kafka",
		"-loads replicated kafka":           "streambus-fsync kafka",
		"-loads codecs none":                "streambus-fsync streambus-page-cache",
		"-loads stock -baseline older none": "streambus-fsync baseline",
	} {
		p, err := parse(strings.Fields(args), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, s := range p.chosen() {
			names = append(names, s.name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

func TestSustainedRatiosAreTakenWithinARound(t *testing.T) {
	all := results{
		streambus: {{"synced/1MB": 50, "disk-read/catch-up": 0, "small-p99/stock": 5}, {"synced/1MB": 90, "burst/1MB": 200}},
		"kafka":   {{"disk-read/catch-up": 0}},
		device:    {{"synced/1MB": 200}, {"synced/1MB": 100}},
		baseline:  {{"small-p99/stock": 10}},
	}
	var out bytes.Buffer
	if err := reportSustained(&out, all, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"load=1MB/measure=burst-MB_s/better=more/peer=none\t1\t200 streambus\n",
		"load=catch-up/measure=disk-read-MB/better=less/peer=kafka\t1\t0 streambus\t0 peer\n",
		"load=1MB/measure=synced-MB_s/better=more/peer=device\t1\t90 streambus\t100 peer\t0.9 x-peer\n",
		"load=stock/measure=small-p99-us/better=less/peer=baseline\t1\t5 streambus\t10 peer\t0.5 x-peer\n",
	} {
		if !strings.Contains(out.String(), "BenchmarkSustained/"+want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

// The broker takes 1,000 MB/s for 4 GiB, and then 100 MB/s.
func TestSustainedThroughputExcludesTheBurst(t *testing.T) {
	p, err := parse([]string{"none"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for sustained, want := range map[bool]string{false: "burst 1000", true: "sustained 100"} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer client.Close()
			go func() {
				for mb := 1; ; mb++ {
					if _, err := harness.ReadFrame(server, nil); err != nil {
						return
					}
					time.Sleep(time.Millisecond)
					if mb*1e6 > 4<<30 {
						time.Sleep(9 * time.Millisecond)
					}
					_, _ = server.Write(make([]byte, 4)) // after an error, the next read fails too
				}
			}()

			measure, burst := (&suite{plan: p}).throughputOf(&broker{side: &side{}}, load{sustained: sustained}, p.bytes)
			f := largeBatches.sized(burst, p.bytes)
			empty := harness.Producer{Requests: func() []byte { return make([]byte, 4) }, InFlight: 1, AnyFrame: true}
			f.bulk = []*producer{{Producer: empty, conn: harness.NewConn(client)}}
			err := f.run(t.Context())
			if got := fmt.Sprintf("%s %.6g", measure, f.throughput()); err != nil || got != want {
				t.Errorf("got %s MB/s, want %s: %v", got, want, err)
			}
		})
	}
}

func TestCodecResultNames(t *testing.T) {
	all := results{"streambus": {{"lz4": 1}, {"lz4": 3}}, "kafka": {{"lz4": 4}, {"lz4": 4}}}
	const want = "\t2.000 streambus-CPU-s/GB\t4.000 kafka-CPU-s/GB\t0.50 x-kafka\t0.25 x-kafka:min\t0.75 x-kafka:max"
	if got := compareCodec([]codecSide{{name: "streambus"}, {name: "kafka"}}, all, "lz4"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSweepPointsBecomeResults(t *testing.T) {
	points := "variant,offered_rate,achieved_rate,p50_ms,p99_ms,runs,status\n" +
		sweepNames[streambus] + ",5000,4990.5,1.2,8,3,pass\n" +
		sweepNames["kafka"] + ",90000,81000.0,30,400,3,missed SLO\n" +
		sweepNames["kafka"] + ",100000,,,,1,failed\n"
	want := "# outcome: passed\nBenchmarkSweep/broker=streambus-fsync/rate=5000\t3\t4990.5 records/s\t1.2 p50-ms\t8 p99-ms\n" +
		"# outcome: missed SLO\nBenchmarkSweep/broker=kafka/rate=90000\t3\t81000.0 records/s\t30 p50-ms\t400 p99-ms\n" +
		"# " + sweepNames["kafka"] + " at 100000 records/s has no figures (failed)\n"
	var out strings.Builder
	if err := reportSweep(&out, points); err != nil || out.String() != want {
		t.Errorf("got %v and\n%s", err, out.String())
	}
}

func TestSettingsArePrinted(t *testing.T) {
	p := &plan{paths: paths{jars: t.TempDir()}, fill: true}
	var out bytes.Buffer
	p.describe(&out, p.sides(), 5<<30)
	for _, want := range []string{"\n# settings: short loads: records of 1 KiB",
		"\n# memory-before: 5120 MiB of free memory", "\n# settings-kafka-flush: "} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}
