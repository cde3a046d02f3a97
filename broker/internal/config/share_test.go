package config

import (
	"strings"
	"testing"
	"time"
)

func TestShare(t *testing.T) {
	v := live(t).View()
	want := Share{Session: 45 * time.Second, Heartbeat: 5 * time.Second, LockDuration: 30 * time.Second, DeliveryLimit: 5,
		MaxLocks: 2000, Renew: true, MaxBackoff: 5 * time.Minute}
	if got := v.Share(nil); got != want {
		t.Errorf("defaults: %+v", got)
	}
	set := map[string]string{
		"share.session.timeout.ms": "50000", "share.heartbeat.interval.ms": "6000", "share.record.lock.duration.ms": "15000",
		"share.delivery.count.limit": "3", "share.partition.max.record.locks": "100", "share.auto.offset.reset": "earliest",
		"share.isolation.level": "read_committed", "share.renew.acknowledge.enable": "false",
		"share.redelivery.backoff.ms": "1000", "share.redelivery.backoff.max.ms": "8000", "share.delivery.delay.ms": "7",
		"share.fetch.max.records": "7", "share.delivery.order": "key",
		"errors.deadletterqueue.topic.name": "dlq.a", "errors.deadletterqueue.copy.record.enable": "true",
	}
	want = Share{50 * time.Second, 6 * time.Second, 15 * time.Second, 3, 100, OffsetReset{Earliest: true}, true, false,
		time.Second, 8 * time.Second, 7 * time.Millisecond, 7, true, "dlq.a", true}
	if got, problem := v.Share(set), v.CheckGroup(set); got != want || problem != "" {
		t.Errorf("overrides: %+v %s", got, problem)
	}
	if got := v.Share(map[string]string{"share.delivery.count.limit": "99"}); got.DeliveryLimit != 10 {
		t.Errorf("a value that was set under wider limits gives %d", got.DeliveryLimit)
	}
	for _, bad := range []string{
		"share.delivery.count.limit=11", "share.record.lock.duration.ms=14999", "share.partition.max.record.locks=4001",
		"share.session.timeout.ms=1", "share.heartbeat.interval.ms=1", "share.redelivery.backoff.ms=300001",
		"share.auto.offset.reset=none", "share.delivery.order=fifo", "share.fetch.max.records=-1",
		"errors.deadletterqueue.topic.name=__x", "errors.deadletterqueue.topic.name=a b",
	} {
		name, value, _ := strings.Cut(bad, "=")
		if problem := v.CheckGroup(map[string]string{name: value}); !strings.Contains(problem, name) {
			t.Errorf("%s: %q", bad, problem)
		}
	}
}

func TestOffsetResetByDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT1H": time.Hour, "P2DT3H4M5.5S": 51*time.Hour + 4*time.Minute + 5500*time.Millisecond, "pt0s": 0, "P7D": 168 * time.Hour,
		"P99999999999999999999D": 1 << 62, "": -1, "P": -1, "PT": -1, "P1DT": -1, "1h": -1, "-PT1H": -1, "P1M": -1,
	} {
		if got, ok := parseOffsetReset("by_duration:" + text); ok != (want >= 0) || ok && (!got.ByDuration || got.Duration != want) {
			t.Errorf("%q: %+v, %v", text, got, ok)
		}
	}
}
