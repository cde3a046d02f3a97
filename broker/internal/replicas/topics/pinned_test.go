package topics

import (
	"maps"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

func TestResetKeepsWhatAnEarlierRestorePinned(t *testing.T) {
	static, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	v := config.NewLive(static).View()
	const forever, kept = "log.retention.ms=-1", "log.retention.ms=-1 restored.log.retention.ms restored.complete"
	for name, c := range map[string]struct {
		before, changes, want string // a change without a value deletes
		neverRestored         bool
	}{
		"a deletion":            {before: forever + " num.io.threads=3", changes: "log.retention.ms num.io.threads", want: kept},
		"of a finite retention": {before: "log.retention.ms=9000000000", changes: "log.retention.ms", want: kept + " log.retention.ms=9000000000"},
		"marks the others too": {before: forever + " log.cleanup.policy=compact", changes: "log.retention.ms",
			want: kept + " log.cleanup.policy=compact restored.log.cleanup.policy"},
		"a second deletion":      {before: kept, changes: "log.retention.ms", want: kept},
		"streambus config unset": {before: forever, changes: "log.retention.ms restored.log.retention.ms", want: "restored.complete"},
		"a lower value is set":   {before: forever, changes: "log.retention.ms=5", want: "log.retention.ms=5"},
		"or deleted":             {before: "log.retention.ms=5", changes: "log.retention.ms"},
		"after a later restore":  {before: forever + " restored.complete", changes: "log.retention.ms", want: "restored.complete"},
		"an ordinary cluster":    {before: forever, changes: "log.retention.ms", neverRestored: true},
	} {
		r := meta.Restored{Epoch: meta.GenerationEpochs, Changes: []meta.Change{meta.SetClusterSettings(pairs(c.before))}}
		if c.neverRestored {
			r.Epoch = 0
		}
		image, err := new(meta.Image).AsStandalone(r)
		if err != nil {
			t.Fatal(err)
		}
		changes := changesOf(c.changes)
		next, err := config.Apply(config.Defs, pairs(c.before), v.Value, changes)
		config.KeepRestored(markPinned(v, image, next), next, changes)
		if err != nil || !maps.Equal(next, pairs(c.want)) {
			t.Errorf("%s: got %v (%v), want %s", name, next, err, c.want)
		}
	}
}
