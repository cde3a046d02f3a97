//go:build linux

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/child"
)

//go:embed peer.star
var peerStar []byte

// kafkaTool runs one of Kafka's tools and returns its output.
func (p *paths) kafkaTool(ctx context.Context, main string, args ...string) (string, error) {
	const heap = "-Xmx512M" // as in bin/kafka-producer-perf-test.sh
	cmd := exec.CommandContext(ctx, "java", child.Java(p.jars, heap+" "+harness.KafkaJVM,
		append([]string{"org.apache.kafka.tools." + main}, args...)...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %.600s", main, err, out)
	}
	return string(out), nil
}

var (
	// 200000 records sent, 50890.585242 records/sec (49.70 MB/sec), 7.83 ms avg latency, 268.00 ms max latency, 3 ms
	// 50th, 22 ms 95th, 61 ms 99th, … Progress lines have no percentiles.
	produced = regexp.MustCompile(`(\d+) records sent, ([\d.]+) records/sec .* \d+ ms 99th`)
	// start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms,
	// fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec
	consumed = regexp.MustCompile(`(?m)^\d{4}-[^,]+, [^,]+, ([\d.]+), ([\d.]+), (\d+), ([\d.]+), `)
)

// parseProduced returns the records per second in the output of producer-perf-test.
func parseProduced(output string, records int) (float64, error) {
	m := produced.FindStringSubmatch(output)
	if m == nil || m[1] != strconv.Itoa(records) {
		return 0, fmt.Errorf("producer-perf-test did not send %d records: %.600s", records, output)
	}
	return strconv.ParseFloat(m[2], 64)
}

// perfTools runs producer-perf-test and consumer-perf-test and returns their MiB/s. The topic must be empty.
func (p *paths) perfTools(ctx context.Context, addr, topic string, records int) (producer, consumer float64, err error) {
	n := strconv.Itoa(records)
	output, err := p.kafkaTool(ctx, "ProducerPerformance", "--record-size", strconv.Itoa(recordBytes), "--topic", topic,
		"--num-records", n, "--throughput", "-1", "--producer-props", "bootstrap.servers="+addr)
	if err != nil {
		return 0, 0, err
	}
	perSecond, err := parseProduced(output, records)
	if err != nil {
		return 0, 0, err
	}
	producer = perSecond * recordBytes / (1 << 20)
	output, err = p.kafkaTool(ctx, "ConsumerPerformance", "--topic", topic, "--bootstrap-server", addr, "--num-records",
		n, "--timeout", "60000")
	if err != nil {
		return 0, 0, err
	}
	m := consumed.FindStringSubmatch(output)
	if m == nil {
		return 0, 0, fmt.Errorf("consumer-perf-test reported no rate: %.600s", output)
	}
	if got, err := strconv.Atoi(m[3]); err != nil || got < records {
		return 0, 0, fmt.Errorf("consumer-perf-test read %d of %s records: %.600s", got, n, output)
	}
	consumer, err = strconv.ParseFloat(m[2], 64)
	return producer, consumer, err
}

// script runs peer.star against a broker and returns the results for the whole run, by unit.
func (p *paths) script(ctx context.Context, addr, dir string, d time.Duration) (map[string][]float64, error) {
	out, err := os.MkdirTemp(dir, "loadscript-")
	if err != nil {
		return nil, err
	}
	star := filepath.Join(dir, "peer.star")
	if err := os.WriteFile(star, peerStar, 0o600); err != nil {
		return nil, err
	}
	cmd := command.New(ctx, p.loadscript, "run", star, "--quiet", "--brokers", addr, "--duration", d.String(),
		"--rate", strconv.Itoa(rate), "--out", out)
	output, err := cmd.CombinedOutput()
	if !measured(err) {
		return nil, fmt.Errorf("loadscript: %w: %.1500s", err, output)
	}
	text, err := os.ReadFile(filepath.Join(out, "bench.txt"))
	if err != nil {
		return nil, err
	}
	return benchLine(string(text))
}

// benchLine parses the line of the stage "all". Its latencies are in seconds.
func benchLine(text string) (map[string][]float64, error) {
	all, err := regression.Parse([]byte(text), "bench.txt")
	for name, line := range all {
		if strings.Contains(name, "stage=all") {
			return line, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("bench.txt has no line for the whole run: %.600s", text), err)
}
