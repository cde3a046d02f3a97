package main

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

func TestMirrorHTTP(t *testing.T) {
	var o admin.MirrorOptions
	var out strings.Builder
	stop, err := serveMirror("127.0.0.1:0", &o, &out)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	want := func(path string, status int, texts ...string) {
		t.Helper()
		resp, err := client.Get(regexp.MustCompile(`http://\S+`).FindString(out.String()) + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		for _, text := range texts {
			if resp.StatusCode != status || !strings.Contains(string(body), text) {
				t.Errorf("%s: %d %s\nwant %d with %q", path, resp.StatusCode, body, status, text)
			}
		}
	}
	want("/healthz", 200, "ok")
	want("/readyz", 503, "not caught up yet")
	want("/metrics", 200, "streambus_mirror_ready 0")

	now, old := time.Now(), time.Now().Add(-time.Hour)
	observe := func(row admin.MirrorRow, offsets time.Time) {
		row.Topic = "t"
		o.Observe(admin.MirrorStatus{Topics: []admin.MirrorRow{row}, OffsetsCaughtUp: offsets, MissingUsers: 2})
	}
	observe(admin.MirrorRow{CaughtUp: now, Lag: 7, Copied: 9}, now)
	want("/readyz", 200, `"ready": true`)
	want("/metrics", 200, "streambus_mirror_ready 1", `lag_records{topic="t"} 7`, `records_total{topic="t"} 9`, "missing_users 2")
	for _, d := range metrics.Mirror {
		want("/metrics", 200, "# TYPE "+d.Name+" "+string(d.Kind))
	}
	observe(admin.MirrorRow{CaughtUp: old}, now)
	want("/readyz", 503, "topic t: last caught up 1h")
	observe(admin.MirrorRow{CaughtUp: now}, old)
	want("/readyz", 503, "committed offsets: last caught up 1h")
	o.Observe(admin.MirrorStatus{OffsetsCaughtUp: now, Differences: []admin.MirrorCheck{{Kind: "acl", Name: "*", Detail: "needs ALTER"}}})
	want("/readyz", 503, "acl *: needs ALTER")
	want("/metrics", 200, "streambus_mirror_ready 0", `differences{kind="acl"} 1`, `differences{kind="group"} 0`)
	observe(admin.MirrorRow{CaughtUp: now, Error: "it has diverged"}, now)
	want("/readyz", 503, "it has diverged")
	want("/metrics", 200, `streambus_mirror_topic_failing{topic="t"} 1`)
}

func TestNewTopicIsNotStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &mirrorHealth{began: time.Now()}
		for _, topics := range [][]admin.MirrorRow{{{Topic: "old"}}, {{Topic: "old"}, {Topic: "new"}}} {
			h.observe(admin.MirrorStatus{Topics: topics})
			time.Sleep(time.Hour)
		}
		if got := h.metrics().Topics; got[0].Age != 2*time.Hour || got[1].Age != time.Hour {
			t.Errorf("%+v", got)
		}
	})
}
