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
	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// odd is a request that a program would rarely mean to send, or a few steps that end with one. What Apache Kafka answers is right.
type odd struct {
	ask string // one step a line (see step); <a|b> makes a case of each. The last step is sent in the oldest and the newest version.
	why string // why StreamBus answers otherwise on purpose, in some version at least; docs/reference/kafka-api.md lists it
}

// oddRows are all rows, by what they are about.
var oddRows = slices.Concat(oddTopics, oddRecords, oddGroups, oddTransactions, oddAdmin)

const kafkaVersion = "4.4.0" // of java/kafka-4.xml

const (
	kafkaAnswers = "testdata/odd.txt"    // what Apache Kafka answered, written by TestOddOfKafka
	ownAnswers   = "testdata/unlike.txt" // what StreamBus answers where it has a reason to answer otherwise, written by TestOdd -rewrite
)

// TestOdd sends the odd requests to a StreamBus and compares what it says with what Apache Kafka said. A reason to answer otherwise excuses one
// answer, which is on record, too, and no other.
func TestOdd(t *testing.T) {
	kafka, err := readRecord(kafkaAnswers)
	if err != nil {
		t.Fatal(err)
	}
	own := askAll(t, startOwn(t))
	if *rewrite {
		if err := writeRecord(ownAnswers, own, odd.onRecord); err != nil {
			t.Fatal(err)
		}
	}
	excused, err := readRecord(ownAnswers)
	if err != nil {
		t.Fatal(err)
	}
	asked, wrong := 0, 0
	keys := map[int16]bool{}
	for _, row := range oddRows {
		for _, ask := range row.cases() {
			last, err := parseStep(lines(ask)[len(lines(ask))-1])
			if err != nil {
				t.Fatal(err)
			}
			keys[last.key] = true
			want, known := kafka[ask]
			if !known {
				t.Errorf("%s\nKafka's answer is not in %s: make test-clients RECORD=1", ask, kafkaAnswers)
				continue
			}
			asked += len(own[ask])
			unlike := ""
			for _, v := range own[ask] {
				if w := want.of(v.version); !asKafka(v.text, w) {
					unlike += fmt.Sprintf("\nlast in version %d\n%s", v.version, difference(v.text, w))
				}
				if w := excused[ask].of(v.version); row.onRecord() && v.text != w {
					t.Errorf("%s\nlast in version %d: its reason to be unlike Kafka's excuses\n  %s\nand not\n  %s\nmake docs, if that is right now", ask, v.version, w, v.text)
				}
			}
			switch {
			case unlike != "" && row.why == "":
				wrong++
				t.Errorf("%s%s", ask, unlike)
			case unlike == "" && row.why != "":
				t.Errorf("%s\nis answered as Kafka does it: take out why it is not (%s)", ask, row.why)
			}
		}
	}
	for _, r := range api.Served() {
		if !keys[int16(r.Key)] {
			t.Errorf("%v is served, and no odd one is in the table", r.Key)
		}
	}
	t.Logf("%d requests; %d questions are answered unlike Kafka without a reason", asked, wrong)
}

// onRecord says whether StreamBus's own answers are kept. The keys and versions that it serves stand in docs/reference/kafka-api.md, which another test holds to them.
func (o odd) onRecord() bool { return o.why != "" && o.why != servedKeys }

func (o odd) cases() []string {
	return choices(strings.TrimSpace(strings.ReplaceAll(o.ask, "\t", "")))
}

// asKafka lets StreamBus explain an error that Kafka does not explain, but not the other way round.
func asKafka(own, kafka string) bool {
	const message = ", ErrorMessage: …"
	return own == kafka || strings.Count(own, message) > strings.Count(kafka, message) &&
		strings.ReplaceAll(own, message, "") == strings.ReplaceAll(kafka, message, "")
}

// difference shows two answers from where they part.
func difference(got, want string) string {
	n := 0
	for n < min(len(got), len(want)) && got[n] == want[n] {
		n++
	}
	n = max(0, strings.LastIndexAny(got[:n], "{[\n"))
	n = max(0, n-80)
	return fmt.Sprintf("  StreamBus: …%.600s\n  Kafka:     …%.600s", got[n:], want[n:])
}

// startOwn runs a fresh StreamBus in the test's process.
func startOwn(t *testing.T) *target {
	t.Helper()
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "node.id=1",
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

// servedVersions are the oldest and the newest of a request that StreamBus serves and kmsg speaks.
func servedVersions(key int16) []int16 {
	for _, r := range api.Served() {
		if int16(r.Key) == key {
			lo, hi := r.Min, min(r.Max, kmsg.RequestForKey(key).MaxVersion())
			if r.Key == wire.KeyProduce {
				lo = 3 // older ones are advertised and refused
			}
			return slices.Compact([]int16{lo, hi})
		}
	}
	panic(kmsg.NameForKey(key) + " is not served")
}

// said is an answer to a case whose last step had this version.
type said struct {
	version int16
	text    string
}

type answers []said

func (a answers) of(version int16) string {
	for _, s := range a {
		if s.version == version {
			return s.text
		}
	}
	return "(no answer in this version)"
}

// writeRecord writes of some rows what was asked and, below it, the versions of the last step with the answers:
//
//	OffsetFetch {Group: my-group}
//		1,7 {ErrorCode: NONE}
func writeRecord(name string, all map[string]answers, of func(odd) bool) error {
	var b strings.Builder
	for _, row := range oddRows {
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
func readRecord(name string) (map[string]answers, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	all := map[string]answers{}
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
			all[key] = append(all[key], said{int16(version), answer})
		}
	}
	return all, nil
}
