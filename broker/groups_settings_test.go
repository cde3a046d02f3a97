package broker

import (
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/disk"
)

// Every group setting reaches package group.
func TestGroupSettings(t *testing.T) {
	c, err := config.Load(config.Sources{DataDir: "/data", Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "commit.log.file.bytes=2097152", "commit.log.files=2", "log.reserve.bytes=0",
		"group.min.session.timeout.ms=1000", "group.max.session.timeout.ms=2000", "group.max.size=3", "group.initial.rebalance.delay.ms=4",
		"group.consumer.max.size=5", "group.consumer.assignors=range", "group.consumer.migration.policy=downgrade",
		"group.consumer.min.session.timeout.ms=100", "group.consumer.session.timeout.ms=200", "group.consumer.min.heartbeat.interval.ms=6",
		"group.consumer.heartbeat.interval.ms=7", "offsets.retention.minutes=8", "offsets.retention.check.interval.ms=9",
	}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := New(t.Context(), Options{Config: c, FS: disk.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	got := b.coordinators.GroupLimits()
	if got.Settings == nil || got.Topics == nil {
		t.Error("no settings of groups, or no topics")
	}
	if s := got.Settings("g"); s != (group.Settings{Session: 200 * time.Millisecond, Heartbeat: 7 * time.Millisecond, Assignment: time.Second}) {
		t.Errorf("a group that sets nothing: %+v", s)
	}
	change := []config.Change{{Name: "consumer.session.timeout.ms", Value: ptrTo("300")}}
	if err := b.topics.Configs.IncrementalAlter(t.Context(), topics.Resource{Kind: topics.GroupResource, Name: "g"}, nil,
		change, false); err != nil {
		t.Fatal(err)
	}
	if s := got.Settings("g"); s != (group.Settings{Session: 300 * time.Millisecond, Heartbeat: 7 * time.Millisecond, Assignment: time.Second}) {
		t.Errorf("a group that sets its own: %+v", s)
	}
	if got.Clock == nil {
		t.Error("no clock")
	}
	if got.ShareSettings == nil || got.Brokers == nil || got.Budget == nil {
		t.Error("no settings of share groups, no brokers, or no memory budget")
	}
	if d := got.Retention(); d != 8*time.Minute {
		t.Errorf("offsets are kept for %v", d)
	}
	change = []config.Change{{Name: "offsets.retention.minutes", Value: ptrTo("2147483647")}}
	err = b.topics.Configs.IncrementalAlter(t.Context(), topics.Resource{Kind: topics.BrokerResource}, nil, change, false)
	if d := got.Retention(); err != nil || d != config.Forever {
		t.Errorf("with the largest dynamic setting, offsets are kept for %v: %v", d, err)
	}
	got.ShareSettings, got.Brokers, got.Budget, got.Retention = nil, nil, nil, nil
	got.Settings, got.Topics, got.Clock, got.Log = nil, nil, nil, nil
	if want := (group.Limits{
		MinSession: time.Second, MaxSession: 2 * time.Second, MaxSize: 3, InitialDelay: 4 * time.Millisecond,
		ConsumerMaxSize: 5, Assignors: []string{"range"}, Migration: group.OnlyDowngrade,
		CheckInterval: 9 * time.Millisecond, ShareMaxSize: 200,
	}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v\nwant %+v", got, want)
	}
}

func ptrTo(s string) *string { return &s }
