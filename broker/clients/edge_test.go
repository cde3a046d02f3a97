package clients

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// edgeCase is an edge-case request, or a sequence of steps that ends with one. Apache Kafka's response is the reference.
type edgeCase struct {
	// one step per line (see step); <a|b> expands to cases. The last step is sent in the oldest and newest version.
	steps     string
	deviation string // why StreamBus deliberately differs in at least one version; listed in docs/reference/kafka-api.md
}

// edgeRows is the whole table.
var edgeRows = slices.Concat(edgeTopics, edgeRecords, edgeGroups, edgeTransactions, edgeAdmin, edgeShares)

const kafkaVersion = "4.4.0" // of java/kafka-4.xml

const (
	kafkaResponses = "testdata/edge_cases.txt" // Apache Kafka's responses, written by TestEdgeCasesOfKafka
	ownResponses   = "testdata/deviations.txt" // StreamBus's deliberate deviations, written by TestEdgeCases -rewrite
)

// TestEdgeCases compares StreamBus's responses to the edge cases with Apache Kafka's. A documented deviation permits only
// the one response that is recorded for it.
func TestEdgeCases(t *testing.T) {
	kafka, err := readRecord(kafkaResponses)
	if err != nil {
		t.Fatal(err)
	}
	own := runAll(t, startStreamBus(t))
	if *rewrite {
		if err := writeRecord(ownResponses, own, edgeCase.isRecorded); err != nil {
			t.Fatal(err)
		}
	}
	excused, err := readRecord(ownResponses)
	if err != nil {
		t.Fatal(err)
	}
	asked, wrong := 0, 0
	keys := map[int16]bool{}
	for _, row := range edgeRows {
		for _, ask := range row.cases() {
			last, err := parseStep(lines(ask)[len(lines(ask))-1])
			if err != nil {
				t.Fatal(err)
			}
			keys[last.key] = true
			want, known := kafka[ask]
			if !known {
				t.Errorf("%s\nKafka's response is not in %s: run make test-clients RECORD=1", ask, kafkaResponses)
				continue
			}
			asked += len(own[ask])
			differences := ""
			for _, v := range own[ask] {
				if w := want.of(v.version); !matchesKafka(v.text, w) {
					differences += fmt.Sprintf("\nlast in version %d\n%s", v.version, difference(v.text, w))
				}
				if w := excused[ask].of(v.version); row.isRecorded() && v.text != w {
					t.Errorf("%s\nlast in version %d: the documented deviation is\n  %s\nbut the response is\n  %s\nrun make docs if that is intended",
						ask, v.version, w, v.text)
				}
			}
			switch {
			case differences != "" && row.deviation == "":
				wrong++
				t.Errorf("%s%s", ask, differences)
			case differences == "" && row.deviation != "":
				t.Errorf("%s\nnow matches Kafka: remove its deviation (%s)", ask, row.deviation)
			}
		}
	}
	for _, r := range api.Served() {
		if !keys[int16(r.Key)] {
			t.Errorf("%v is served but has no case in the table", r.Key)
		}
	}
	t.Logf("%d requests; %d cases differ from Kafka without a documented reason", asked, wrong)
}

// isRecorded reports whether StreamBus's own responses to the row are recorded. Served keys and versions are not:
// another test checks them against docs/reference/kafka-api.md.
func (o edgeCase) isRecorded() bool { return o.deviation != "" && o.deviation != servedKeys }

func (o edgeCase) cases() []string {
	return choices(strings.TrimSpace(strings.ReplaceAll(o.steps, "\t", "")))
}

// matchesKafka compares two responses. StreamBus may add an error message that Kafka lacks, but not omit one.
func matchesKafka(own, kafka string) bool {
	const message = ", ErrorMessage: …"
	return own == kafka || strings.Count(own, message) > strings.Count(kafka, message) &&
		strings.ReplaceAll(own, message, "") == strings.ReplaceAll(kafka, message, "")
}

// difference prints two responses from where they diverge.
func difference(got, want string) string {
	n := 0
	for n < min(len(got), len(want)) && got[n] == want[n] {
		n++
	}
	n = max(0, strings.LastIndexAny(got[:n], "{[\n"))
	n = max(0, n-80)
	return fmt.Sprintf("  StreamBus: …%.600s\n  Kafka:     …%.600s", got[n:], want[n:])
}

// startStreamBus starts a fresh in-process broker.
func startStreamBus(t *testing.T) *target {
	t.Helper()
	c, err := config.Load(config.Sources{DataDir: t.TempDir(),
		Set: []string{"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "node.id=1",
			"commit.log.file.bytes=16777216", "commit.log.files=2", "log.reserve.bytes=0", "group.initial.rebalance.delay.ms=0"}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.New(context.Background(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return newTarget(b.Addr().String())
}

// servedVersions returns the oldest and newest version of a request that both StreamBus and kmsg support.
func servedVersions(key int16) []int16 {
	for _, r := range api.Served() {
		if int16(r.Key) == key {
			lo, hi := r.Min, min(r.Max, kmsg.RequestForKey(key).MaxVersion())
			if r.Key == wire.KeyProduce {
				lo = 3 // older versions are advertised but rejected
			}
			return slices.Compact([]int16{lo, hi})
		}
	}
	panic(kmsg.NameForKey(key) + " is not served")
}

// response is the formatted response to a case whose last step had this version.
type response struct {
	version int16
	text    string
}

type responses []response

func (a responses) of(version int16) string {
	for _, s := range a {
		if s.version == version {
			return s.text
		}
	}
	return "(no response in this version; CONTRIBUTING.md says how to record a new one)"
}

// writeRecord writes the selected rows' requests, each followed by the last step's versions and responses:
//
//	OffsetFetch {Group: my-group}
//		1,7 {ErrorCode: NONE}
func writeRecord(name string, all map[string]responses, of func(edgeCase) bool) error {
	var b strings.Builder
	for _, row := range edgeRows {
		if !of(row) {
			continue
		}
		for _, ask := range row.cases() {
			b.WriteString(ask + "\n")
			for i, s := range all[ask] {
				if i+1 < len(all[ask]) && all[ask][i+1].text == s.text {
					fmt.Fprintf(&b, "\t%d,%d %s\n", s.version, all[ask][i+1].version, s.text)
					break
				}
				fmt.Fprintf(&b, "\t%d %s\n", s.version, s.text)
			}
		}
	}
	return os.WriteFile(name, []byte(b.String()), 0o644)
}

// readRecord reads what writeRecord wrote.
func readRecord(name string) (map[string]responses, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	all := map[string]responses{}
	var ask []string
	answered := false
	for line := range strings.Lines(string(text)) {
		line, isAnswer := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "\t")
		if !isAnswer {
			if answered {
				ask, answered = nil, false
			}
			ask = append(ask, line)
			continue
		}
		answered = true
		in, answer, _ := strings.Cut(line, " ")
		for v := range strings.SplitSeq(in, ",") {
			version, err := strconv.ParseInt(v, 10, 16)
			if err != nil {
				return nil, fmt.Errorf("%s: %q: %w", name, line, err)
			}
			key := strings.Join(ask, "\n")
			all[key] = append(all[key], response{int16(version), answer})
		}
	}
	return all, nil
}
