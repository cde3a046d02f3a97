package config

import (
	"strings"
	"testing"
)

func TestRemoteSettings(t *testing.T) {
	view := func(set ...string) *View {
		t.Helper()
		c, err := Load(Sources{DataDir: "/data", Set: set})
		if err != nil {
			t.Fatal(err)
		}
		return NewLive(c).View()
	}
	described := func(v *View, name string) Entry { return v.DescribeTopic(nil, []string{name})[0] }
	off, on := view("remote.upload.interval.ms=5"), view("remote.storage.url=s3://logs/a")
	for name, want := range map[string][2]string{
		"remote.storage.enable": {"false", "true"}, "local.retention.ms": {"-2", "86400000"},
		"segment.bytes": {"1073741824", "134217728"},
	} {
		for i, v := range []*View{off, on} {
			if e := described(v, name); *e.Value != want[i] || v.Topic(nil, name).Raw != want[i] || e.Origin != FromDefault {
				t.Errorf("%s is described as %s, want %s", name, *e.Value, want[i])
			}
		}
	}
	enable := map[string]string{"remote.storage.enable": "true"}
	if len(off.static.Unused) != 1 || described(off, "local.retention.ms").NoEffect == "" || off.CheckTopic(enable) == "" ||
		off.RemoteTopic(enable).Enabled {
		t.Error("without tiered storage, its settings must be reported or refused")
	}
	if described(on, "local.retention.ms").NoEffect != "" || on.CheckTopic(enable) != "" || !on.Bool(remoteEnable) {
		t.Error("with tiered storage, its settings must apply")
	}
	got := on.RemoteTopic(map[string]string{"retention.ms": "1000", "local.retention.bytes": "5"})
	if got != (RemoteTopic{Enabled: true, LocalRetentionMs: 1000, LocalRetentionBytes: 5}) {
		t.Errorf("%+v", got)
	}
	trial := view(remoteEnable + "=true").static
	if at, _, ok := trial.Bucket(); !ok || at.Dir != "/data/remote" || len(trial.Warnings) != 1 {
		t.Errorf("without a URL: %v, %v", at, trial.Warnings)
	}
	for want, set := range map[string][]string{
		"must not contain credentials": {"remote.storage.url=s3://id:hunter2@logs"},
		"contradicts":                  {"remote.storage.url=/b", remoteEnable + "=false"},
	} {
		if _, err := Load(Sources{Set: set}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%v: %v", set, err)
		}
	}
}
