package recovery

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/seal"
)

// The engine wrote nothing after a clean shutdown, so recovery cannot take bytes beyond a log's end for a torn write.
func TestBytesAfterACleanShutdownNeedAnOperator(t *testing.T) {
	for f := range allFacts() {
		if f.Mode != Closed || f.Defect != NoDefect || f.Accepted || !f.excess() {
			continue
		}
		if r := Decide(f); r.Verdict != Offline {
			t.Fatalf("case %s (%s) for %+v", r.Case, r.Verdict, f)
		}
	}
}

// The seal shows that the segment was complete, and repair needs that evidence.
func TestOfflineLogKeepsItsSeal(t *testing.T) {
	size := int64(len(one(0)))
	frames := []commit.Entry{appended(0, size, 1), appended(0, 2*size, 7)} // the second does not continue the log
	x := crash(t, commit.LogState{}, []batch.Batch{one(0)}, frames)
	sealing := disk.ReplaceFile(x.mem, seal.Name(x.log.Path, 0), []byte("seal"))
	plan, err := run(x.mem)
	if err := errors.Join(sealing, err); err != nil {
		t.Fatal(err)
	}
	if sealed, err := x.log.HasSeal(0); plan.Logs[0].Verdict != Offline || !sealed {
		t.Errorf("the verdict is %q, and the seal is kept: %t; %v", plan.Logs[0].Verdict, sealed, err)
	}
}
