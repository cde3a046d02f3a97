package reconcile

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// logUpTo is a flushed log of one epoch.
type logUpTo batch.Offset

func (logUpTo) StartOffset() batch.Offset            { return 0 }
func (l logUpTo) FlushedEnd() batch.Offset           { return batch.Offset(l) }
func (l logUpTo) EndOffset() batch.Offset            { return batch.Offset(l) }
func (logUpTo) EpochBefore(batch.Offset) batch.Epoch { return 0 }
func (l logUpTo) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	return 0, batch.Offset(l), e >= 0
}

// An election takes no short log as a witness.
func TestDescribeShortLog(t *testing.T) {
	for name, x := range map[string]struct {
		log  LogState
		want bool
	}{
		"intact":        {LogState{}, false},
		"corrupt":       {LogState{Corrupt: true}, false},
		"starting over": {LogState{Erased: engine.Erased{Stale: true}}, true},
	} {
		if got := Describe(&partition.Role{}, logUpTo(5), 5, x.log); got.Short != x.want || got.Suspect != x.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// flushing is a log that has not flushed its last five records.
type flushing struct{ logUpTo }

func (l flushing) FlushedEnd() batch.Offset { return l.EndOffset() - 5 }

// An election must not prefer a shorter log to that of a running replica whose disk lags.
func TestDescribeHeldRecords(t *testing.T) {
	for held, want := range map[batch.Offset]batch.Offset{0: 5, 8: 8, 12: 10} {
		if got := Describe(&partition.Role{}, flushing{10}, 5, LogState{Held: held}); got.End != want {
			t.Errorf("a log that holds records up to %d reports the end %d, want %d", held, got.End, want)
		}
	}
}
