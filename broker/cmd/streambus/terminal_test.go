package main

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/testsupport/golden"
)

// screens renders the output of common commands.
func screens(width int) []string {
	const consumer = "rdkafka-5b0f6c1e-8a3d-4c57-9e21-7d4a0b9c3f68"
	live := admin.Node{ID: 1, Host: "127.0.0.1", Port: 9092, State: "here", Votes: true, Controller: true, Leads: 6, Copies: 6, Disk: 74}
	fenced := admin.Node{ID: 2, Host: "127.0.0.1", Port: 9192, State: "away", Copies: 6, Behind: 6, Disk: -1}
	return []string{
		renderOverview(admin.Overview{Cluster: "healthy", Topics: 1, Partitions: 6, Brokers: []admin.Node{live}}, width),
		renderOverview(admin.Overview{Cluster: "degraded", Topics: 1, Partitions: 6, Brokers: []admin.Node{live, fenced},
			Remarks: []string{"Broker 2 is fenced. Start it, or reassign its replicas with `streambus cluster drain 2`."}}, width),
		renderRows([]admin.Topic{{Topic: "orders", Partitions: 6, Replication: 3, ID: "Zm9vYmFyYmF6cXV4MTIzNA"}}, width),
		renderRows([]admin.Partition{{Topic: "payments.settled.v2", Leader: -1, Replicas: []int32{1, 2, 3}, End: 1200}}, width),
		renderRows([]admin.Lag{
			{Group: "a  b", State: "Stable", Topic: "orders", Committed: 90, End: 100, Lag: 10, Member: consumer,
				Client: "rdkafka", Host: "/10.0.0.7"},
			{Group: "a  b", State: "Stable", Topic: "refunds", Committed: -1, Lag: -1},
		}, width),
		renderRows([]admin.ShareLag{{Group: "workers", State: "Empty", Topic: "jobs", End: 9, Lag: 9, OldestSeconds: 75, Lost: 2}}, width),
		renderRows([]admin.BucketTopic{{Topic: "orders", RemoteBytes: 3 << 30, LagBytes: 1536, LagSeconds: 2.54}}, width),
		renderMirrorChecks([]admin.MirrorCheck{
			{Kind: "topic", Name: "orders", Source: "partitions=6", Target: "partitions=6", Result: "ok"},
			{Kind: "topic", Name: "jobs", Source: "partitions=2", Result: "differs",
				Detail: "the target does not have it; run the mirror until it has caught up"},
		}, width),
		renderLogLine(`time=2026-01-02T15:04:05.678Z level=INFO msg="broker is ready" listen=127.0.0.1:9092 `+
			`durability="every record is flushed to disk before it is acknowledged" recovery=clean`+"\n", width),
		renderLogLine(`node=2 time=2026-01-02T15:04:05.678+01:00 level=WARN msg="a\x1b[31m" topic=t`+"\n", width),
	}
}

// TestGoldenOutput covers a pipe, whose width is 0, and two terminals.
func TestGoldenOutput(t *testing.T) {
	golden.Terminal(t, "width", *rewrite, func(width int) string { return strings.Join(screens(width), "---\n") }, 0)
}

func TestEveryHelpFits(t *testing.T) {
	for queue := []*cobra.Command{rootCommand()}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		for _, width := range []int{80, 120} {
			c := queue[0]
			golden.Fits(t, c.CommandPath(), columns.Help(c.Long+"\n\n"+c.UsageString(), width), width)
		}
	}
}

func TestStylesNameFields(t *testing.T) {
	for kind, byName := range styles {
		if kind == reflect.TypeFor[admin.Lag]() { // shares the styles of ShareLag, which has more fields
			continue
		}
		for name := range byName {
			if !slices.ContainsFunc(reflect.VisibleFields(kind), func(f reflect.StructField) bool { return f.Tag.Get("json") == name }) {
				t.Errorf("%v has no field %q", kind, name)
			}
		}
	}
}

func TestOnlyATerminalGetsShortLogLines(t *testing.T) {
	const line = "time=2026-01-02T15:04:05.678Z level=INFO msg=\"broker is ready\" logs=0\n"
	var pipe strings.Builder
	fmt.Fprint(terminalLog{&pipe}, line)
	shown := onTerminal(t, func(tty *os.File) { fmt.Fprint(terminalLog{tty}, line) })
	if pipe.String() != line || shown[0] != "15:04:05 INFO  broker is ready  logs=0" {
		t.Errorf("a pipe got %q, and a terminal %q", pipe.String(), shown)
	}
}
