package topics

import (
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine/disk"
)

func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

// changesOf parses KEY=VALUE changes; a bare KEY deletes.
func changesOf(text string) (changes []config.Change) {
	for key, value := range pairs(text) {
		change := config.Change{Name: key, Value: &value}
		if value == "" {
			change.Op = config.OpDelete
		}
		changes = append(changes, change)
	}
	return changes
}

func TestAlteredSettings(t *testing.T) {
	static, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	v := config.NewLive(static).View()
	for name, c := range map[string]struct {
		topic, before, changes string // a change without a value deletes
		replace                bool
		want                   string // declared settings, or else "refused"
	}{
		"a default survives the deletion of its setting": {before: "default.retention.ms=-1", changes: "retention.ms", want: "default.retention.ms=-1"},
		"and a replacement of all overrides": {before: "default.retention.ms=-1 segment.ms=5", changes: "flush.ms=1", replace: true,
			want: "default.retention.ms=-1 flush.ms=1"},
		"an override keeps the default": {before: "default.retention.ms=-1", changes: "retention.ms=5", want: "default.retention.ms=-1 retention.ms=5"},
		"a default is deleted by name":  {before: "default.retention.ms=-1", changes: "default.retention.ms"},
		"a hidden default is checked":   {before: "retention.ms=5", changes: "default.retention.ms=soon", want: "refused"},
		"an old mirror goes on":         {before: "mirror.enable=true", changes: "mirror.enable", want: "default.mirror.enable=true"},
		"also after a replacement":      {before: "mirror.enable=true", replace: true, want: "default.mirror.enable=true"},
		"a manual cutover stands":       {before: "default.mirror.enable=true mirror.enable=false", changes: "mirror.enable", want: "default.mirror.enable=false"},
		"a cutover of an old mirror": {before: "mirror.enable=true", changes: "mirror.enable default.mirror.enable=false",
			want: "default.mirror.enable=false default.mirror.cutovers=1"},
		"an old cutover's retention survives": {before: "mirror.enable=false retention.ms=-1 segment.ms=5", changes: "retention.ms segment.ms",
			want: "mirror.enable=false default.mirror.enable=false default.retention.ms=-1"},
		"and the deletion of the evidence": {before: "mirror.enable=false retention.ms=-1", changes: "mirror.enable",
			want: "retention.ms=-1 default.mirror.enable=false default.retention.ms=-1"},
		"and a replacement": {before: "mirror.enable=false cleanup.policy=compact retention.ms=9000000000", replace: true,
			want: "default.mirror.enable=false default.cleanup.policy=compact default.retention.ms=9000000000"},
		"and a cutover without the source": {before: "mirror.enable=true retention.ms=-1", changes: "mirror.enable default.mirror.enable=false",
			want: "retention.ms=-1 default.retention.ms=-1 default.mirror.enable=false default.mirror.cutovers=1"},
		"but not a deletion by name": {before: "mirror.enable=false retention.ms=-1", changes: "retention.ms default.retention.ms",
			want: "mirror.enable=false default.mirror.enable=false"},
		"a lower limit is deleted": {before: "mirror.enable=false retention.ms=5 retention.bytes=5", changes: "retention.ms retention.bytes",
			want: "mirror.enable=false"},
		"a lower retention can be set":    {before: "mirror.enable=false retention.ms=-1", changes: "retention.ms=5", want: "mirror.enable=false retention.ms=5"},
		"an ordinary override is deleted": {before: "retention.ms=-1", changes: "retention.ms"},
		"also after a new cutover": {before: "default.mirror.enable=true mirror.enable=false retention.ms=-1", changes: "retention.ms",
			want: "default.mirror.enable=true mirror.enable=false"},
		"a restore goes on": {before: "remote.restore.replication.factor=3", changes: "remote.restore.replication.factor",
			want: "default.remote.restore.replication.factor=3"},
		"a takeover is counted": {topic: SchemasTopic, before: "mirror.enable=true", changes: "mirror.enable=false",
			want: "mirror.enable=false default.mirror.cutovers=1 default.schema.registry.takeovers=1"},
		"unless it is verified": {topic: SchemasTopic, before: "mirror.enable=true", changes: "mirror.enable=false default.schema.registry.takeovers=0",
			want: "mirror.enable=false default.mirror.cutovers=1 default.schema.registry.takeovers=0"},
	} {
		before := meta.StoredSettings(pairs(c.before))
		next, err := alteredSettings(v, &meta.Topic{Name: c.topic, Settings: before}, changesOf(c.changes), c.replace)
		got, fault := meta.DeclaredSettings(next), checkSettings(v, next)
		if fault != "" {
			got = pairs("refused")
		}
		if err != nil || !maps.Equal(got, pairs(c.want)) {
			t.Errorf("%s: got %v (%v, %s), want %s", name, got, err, fault, c.want)
		}
	}
}

// A cutover whose caller has timed out, or that the previous controller made, commits while another change is computed.
func TestChangeDoesNotUndoLateCutover(t *testing.T) {
	r := open(t, disk.NewMem())
	topic, res := r.create("t", 1), Resource{TopicResource, "t"}
	r.mustSet(res, "default.mirror.enable=true")
	cutOver := sync.OnceValue(func() error {
		return r.store.Topics().Change(t.Context(), topic.ID, meta.StoredSettings(pairs("default.mirror.enable=false default.mirror.cutovers=1")))
	})
	err := r.Configs.alter(t.Context(), res, false, func(to *target) (map[string]string, error) {
		if err := cutOver(); err != nil {
			return nil, err
		}
		return to.apply(to.overrides, changesOf("segment.ms=5000"))
	})
	got := meta.DeclaredSettings(r.store.Image().ByID.Get(topic.ID).Settings)
	if err != nil || !maps.Equal(got, pairs("default.mirror.enable=false default.mirror.cutovers=1 segment.ms=5000")) {
		t.Errorf("got %v, %v", got, err)
	}
}
