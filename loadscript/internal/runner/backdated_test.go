package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// oldRecords loads a scenario beside the capture "c". It lasts 4 s from now, but one of its 40 records is ten days old.
func oldRecords(t *testing.T, args string) *plan.Plan {
	t.Helper()
	var lines strings.Builder
	for i := range 40 {
		at := time.Now().Add(time.Duration(i) * 100 * time.Millisecond)
		if i == 1 {
			at = at.AddDate(0, 0, -10)
		}
		fmt.Fprintf(&lines, `{"topic":"t","partition":0,"offset":%d,"ts":%d,"key":"k","payload":"{}"}`+"\n", i, at.UnixMilli())
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "c"), []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	source := `param("retention", "1d")
day = topic("day", partitions = 1, config = {"retention.ms": "86400000"})
scenario("s", ` + args + ")"
	s, err := script.Load(t.Context(), script.Options{Path: filepath.Join(dir, "s.star"), Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

func TestACreatedTopicGetsWhatThePlanShows(t *testing.T) {
	t.Parallel()
	const load, forever = `, rate = "1/s", duration = "1s"`, "retention.ms=-1"
	for args, want := range map[string]string{
		`replay("c", timestamps = "recorded")`:           forever,
		`replay("c", timestamps = "shifted")`:            forever,
		`replay("c", timestamps = "now", shift = "-1h")`: forever,
		`produce("t", timestamp = "-8d")` + load:         forever,
		`produce("t", value = gen.bytes("2MiB"))` + load: "max.message.bytes=2097664",
		`replay("c")`:                            "",
		`produce("t", timestamp = "1m")` + load:  "",
		`produce(day, timestamp = "-1h")` + load: "",
	} {
		bubble(t, func(t *testing.T) {
			p, b := oldRecords(t, args), fake(t)
			var chart strings.Builder
			if err := p.Chart(&chart, 0); err != nil {
				t.Fatal(err)
			}
			p.Scenarios[0].Produce[0].Topic.Keep = true
			res := Run(t.Context(), p, options(b, Options{AllowCapturedTopic: true}))
			expect(t, res, plan.ExitPass)
			notes := fmt.Sprint(res.Scenarios[0].Notes)
			if strings.Contains(chart.String(), "a new topic t gets "+want) != (want != "") ||
				strings.Contains(notes, "created topic t with "+want) != (want != "") {
				t.Errorf("%s: want %q in\n%s\nand in %s", args, want, &chart, notes)
			}
			configs, err := kadm.NewClient(b.client(t)).DescribeTopicConfigs(t.Context(), p.Topics()[0].Name)
			if err != nil {
				t.Fatal(err)
			}
			set := map[string]bool{"": true}
			for _, c := range configs[0].Configs {
				set[c.Key+"="+c.MaybeValue()] = true
			}
			if !set[want] || (want != forever && set[forever]) {
				t.Errorf("%s: the topic has %v", args, set)
			}
		})
	}
}

// The broker deletes all that the topic holds after the load, in a topic that keeps records for a day.
func TestOnlyBackdatedRecordsExpire(t *testing.T) {
	t.Parallel()
	const (
		old, load = `produce(day, timestamp = "-2d")`, `, rate = "10/s", duration = "4s"`
		reader    = `, consume(day)`
		setting   = "raise the retention.ms=86400000 of topic day"
	)
	for args, c := range map[string]struct {
		code plan.ExitCode
		says []string
	}{
		`replay("c", to = day, timestamps = "recorded")`:                                     {plan.ExitUnreachable, []string{setting, "raise --retention, which is 1d"}},
		`replay("c", to = day, timestamps = "recorded")` + reader:                            {code: plan.ExitPass},
		`replay("c", to = day)` + reader:                                                     {code: plan.ExitInvariant},
		old + reader + load:                                                                  {code: plan.ExitPass},
		old + `, produce(day)` + reader + load:                                               {plan.ExitInvariant, []string{"40 acknowledged, 20 lost", "20 removed by retention"}},
		old + `, consume(day, start_after = "7s"), stages = [hold("4s", 10), hold("4s", 0)]`: {plan.ExitUnreachable, []string{setting, "retention overtook"}},
	} {
		bubble(t, func(t *testing.T) {
			// An idle stage lasts beyond the deletion.
			p, b := oldRecords(t, args), fake(t)
			p.Scenarios[0].Stages = append(p.Scenarios[0].Stages, plan.Stage{Kind: "hold", Name: "idle", Duration: 4 * time.Second})
			admin := kadm.NewClient(b.client(t))
			res := runDuring(t, options(b, Options{}), p, time.Second, func() {
				time.Sleep(5 * time.Second)
				ends, err := admin.ListEndOffsets(t.Context(), "day")
				if err == nil {
					_, err = admin.DeleteRecords(t.Context(), ends.Offsets())
				}
				if err != nil {
					t.Error(err)
				}
			})
			reasons := strings.Join(res.Verdict.Reasons, "\n")
			if res.Verdict.ExitCode != int(c.code) {
				t.Errorf("%s: exit code %d, want %d:\n%s", args, res.Verdict.ExitCode, c.code, reasons)
			}
			for _, text := range c.says {
				if !strings.Contains(reasons, text) {
					t.Errorf("%s: the reasons lack %q:\n%s", args, text, reasons)
				}
			}
			if took := time.Duration(res.Scenarios[0].Drain.TookNs); took >= p.Scenarios[0].Drain {
				t.Errorf("%s: the run waited the whole drain", args)
			}
		})
	}
}
