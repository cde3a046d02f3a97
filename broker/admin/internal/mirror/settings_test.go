package mirror

import (
	"fmt"
	"testing"
)

func TestPlanSettingsKeepsInheritedValuesInDefaults(t *testing.T) {
	source := settings{"retention.ms": {"-1", false}, "retention.bytes": {"-1", false}, "segment.ms": {"5", true}, registryTakeovers: {"2", false}}
	target := settings{"retention.ms": {"1000", false}, "segment.ms": {"9", false}, registryTakeovers: {"3", false},
		"retention.bytes": {"-1", true}} // as an earlier release has pinned it
	p := planSettings(source, target, nil)
	if got, want := fmt.Sprint(p.set, p.unset), "map[default.retention.bytes:-1 default.retention.ms:-1 segment.ms:5] [retention.bytes]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	source[registryTakeovers] = setting{value: "4"}
	if got := planSettings(source, target, nil).set[defaultPrefix+registryTakeovers]; got != "4" {
		t.Errorf("the target counts %q takeovers", got)
	}
}

func TestCutoverOutlivesItsOverride(t *testing.T) {
	live := &topic{source: &side{}, target: &side{settings: settings{mirrorEnable: {value: "false"}}}, record: &topicRecord{CutoverEnds: []int64{5}}}
	if got, err := phaseOf(live); got != phaseCutOver {
		t.Errorf("phase %d: %v", got, err)
	}
}

func TestTranslatedSettings(t *testing.T) {
	got := settings{
		"delete.retention.ms": {"-1", true}, "max.compaction.lag.ms": {redpandaUnlimited, false}, "retention.ms": {"-1", true},
		"compression.type": {"none", false}, timestampDifference: {"7", true},
	}.translated()
	want := settings{
		"delete.retention.ms": {unlimitedMillis, false}, "max.compaction.lag.ms": {unlimitedMillis, false}, "retention.ms": {"-1", true},
		"compression.type": {"producer", false}, "message.timestamp.before.max.ms": {"7", false}, "message.timestamp.after.max.ms": {"7", false},
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}
