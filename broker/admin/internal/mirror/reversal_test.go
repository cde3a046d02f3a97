package mirror

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kgo"
)

// zipLogs is zip for two logs in the notation of parseLog. The new primary has adopted the batches.
func zipLogs(old, now string, from int64, visit func(b, counterpart batch.Batch)) {
	counterparts := map[batch.Offset]batch.Batch{}
	for _, b := range parseLog(now) {
		b.Adopt(1)
		counterparts[b.BaseOffset()] = b
	}
	for _, b := range parseLog(old) {
		if int64(b.BaseOffset()) >= from {
			visit(b, counterparts[b.BaseOffset()])
		}
	}
}

func TestReverseCompares(t *testing.T) {
	for name, c := range map[string]struct {
		old, now string
		cutover  int64
		saved    string // "kept" for a prefix
	}{
		"equal":                            {"a b", "a b", 2, "kept"},
		"continued":                        {"a b", "a b c", 2, "kept"},
		"continued, without an offset":     {"a b", "a b c", noCutover, "kept"},
		"empty":                            {"", "a", 0, "kept"},
		"compacted since":                  {"a b", "a . b", 2, "kept"},
		"written back":                     {"a b", "a b c", 1, "kept"},
		"both have aborted":                {"a p:b abort", "a p:b abort c", 2, "kept"},
		"unmirrored":                       {"a b c", "a d", 1, "unmirrored:b unmirrored:c"},
		"unmirrored, without an offset":    {"a b", "a d e", noCutover, "unmirrored:b"},
		"nothing was mirrored":             {"a", "b c", 0, "unmirrored:a"},
		"hidden by compaction":             {"a b", "a . c c", 1, "unmirrored:b"},
		"overwritten and unmirrored":       {"a b c", ". b a", 2, "history:a unmirrored:c"},
		"mirrored after the cutover":       {"a b c d", "a . c b", 1, "history:b unmirrored:d"},
		"truncated and refilled":           {"a x y", "a b c", 3, "unmirrored:x unmirrored:y"},
		"truncated, and compacted since":   {"a x", "a . c b", 3, "history:x"},
		"the commit was not mirrored":      {"p:a b p:c commit", "p:a b p:c abort", 3, "unmirrored:a unmirrored:c"},
		"the commit was mirrored":          {"p:a commit b", ". commit a", 2, "history:a unmirrored:b"},
		"aborted":                          {"p:a p:b abort p:c commit", "p:a abort", 1, "aborted:b unmirrored:c"},
		"only the last markers are alike":  {"a p:b abort", "a c abort", 1, "aborted:b"},
		"a tombstone is a record like any": {"a a-", "a b", 1, "unmirrored:a"},
	} {
		old, now := partitionLog{end: int64(len(strings.Fields(c.old)))}, partitionLog{end: int64(len(strings.Fields(c.now)))}
		check, saved := prefixCheck{cutover: c.cutover}, []string{"kept"}
		zipLogs(c.old, c.now, check.from(old), check.add)
		if !check.holds(old, now) {
			s := newSurvey(max(c.cutover, 0))
			zipLogs(c.old, c.now, 0, s.add)
			s.finish()
			saved = nil
			zipLogs(c.old, c.now, s.first, func(b, counterpart batch.Batch) {
				records, f, err := s.lacking(b, counterpart)
				if err != nil {
					t.Fatal(err)
				}
				for _, r := range records {
					saved = append(saved, fmt.Sprintf("%s:%s", f, r.Key))
				}
			})
		}
		if got := strings.Join(saved, " "); got != c.saved {
			t.Errorf("%s: %q, want %q", name, got, c.saved)
		}
	}
}

// A file gets its name only if it reads back as it was written.
func TestSavedFile(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "new", "topic", "file")
		f, err := createSaved(path)
		if err != nil {
			t.Fatal(err)
		}
		record := &kgo.Record{Offset: 7, Partition: 2, Timestamp: time.UnixMilli(5), Value: []byte("a \n\xff"), Headers: []kgo.RecordHeader{{Key: "h"}}}
		if err := f.add(record); err != nil || f.out.Flush() != nil {
			t.Fatal(err)
		}
		if corrupt {
			if _, err := f.file.WriteAt([]byte("3"), 2); err != nil {
				t.Fatal(err)
			}
		}
		err = f.commit()
		f.close()
		text, _ := os.ReadFile(path)
		left, _ := os.ReadDir(filepath.Dir(path))
		if corrupt && (err == nil || len(left) > 0) || !corrupt && (err != nil || string(text) != `7 2 5 null "a \n\xff" 1 "h" null`+"\n") {
			t.Errorf("corrupt: %t: %q, %v, %v", corrupt, text, left, err)
		}
	}
}

func TestPlanQuotas(t *testing.T) {
	q := quota{`{"user":null}`, "producer_byte_rate"}
	for name, c := range map[string]struct{ source, target, mirrored, want float64 }{
		"new":                          {1, 0, 0, 1},
		"the target had its own":       {1, 2, 0, 2},
		"changed on the source":        {3, 1, 1, 3},
		"changed on the target":        {1, 2, 1, 2},
		"changed on both":              {3, 2, 1, 3},
		"removed on the source":        {0, 1, 1, 0},
		"removed on the target":        {1, 0, 1, 0},
		"removed there, changed here":  {0, 2, 1, 2},
		"only the target has ever one": {0, 2, 0, 2},
	} {
		got := c.target
		for _, change := range planQuotas(map[quota]float64{q: c.source}, map[quota]float64{q: c.target}, map[quota]float64{q: c.mirrored}) {
			if change.applies() {
				got = change.source
			}
		}
		if got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// A partition that a round cannot read keeps its claim when another partition's offset changes.
func TestClaimsOutlastAnError(t *testing.T) {
	g := &group{name: "g",
		positions:   []position{{partitionID: partitionID{"t", 0}, source: commit{offset: 1}, target: noCommit, targetEnd: 1}},
		unavailable: []position{{partitionID: partitionID{"t", 1}, claimed: []int64{9}}}}
	c := planGroup(g, map[string]*side{"t": {logs: make([]partitionLog, 2)}}, "source", "writer", false)
	if got := fmt.Sprint(c.before[0].value.(claim).Offsets, c.after[0].value.(claim).Offsets); got != "map[0:[1] 1:[9]] map[0:[1] 1:[9]]" {
		t.Error(got)
	}
}
