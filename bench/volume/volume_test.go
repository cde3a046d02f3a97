//go:build linux

package main

import (
	"strings"
	"testing"
	"time"
)

func TestLimitsBindAfterTheBurst(t *testing.T) {
	now := time.Unix(1, 0)
	for _, c := range []struct {
		requests, size int
		want           time.Duration
	}{
		{1, 4096, time.Millisecond},
		{3000, 4096, time.Second - burst + time.Millisecond},
		{1000, 250_000, 2*time.Second - burst + time.Millisecond},
	} {
		l, err := parseLimits("cloud")
		if err != nil {
			t.Fatal(err)
		}
		var last time.Time
		for range c.requests {
			last = l.due(now, c.size)
		}
		if got := last.Sub(now); (got - c.want).Abs() > 10*time.Microsecond {
			t.Errorf("%d requests of %d bytes take %v, want %v", c.requests, c.size, got, c.want)
		}
	}
}

func TestVolumesPauseInTurn(t *testing.T) {
	const ms = time.Millisecond
	q, err := parse(strings.Fields("-limits cloud,100ms/6s -limits cloud,100ms/6s -limits 125MB/s,3000,1ms,100ms/6s true"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		at   time.Duration
		want [3]time.Duration
	}{
		{30 * ms, [...]time.Duration{70 * ms, ms, ms}},
		{100 * ms, [...]time.Duration{ms, ms, ms}},
		{1999 * ms, [...]time.Duration{ms, 101 * ms, ms}},
		{4090 * ms, [...]time.Duration{ms, ms, 10 * ms}},
		{6000 * ms, [...]time.Duration{100 * ms, ms, ms}},
	} {
		now := time.Unix(600, 0).Add(c.at)
		for i := range q.volumes {
			if got := q.volumes[i].due(now, 4096).Sub(now); got != c.want[i] {
				t.Errorf("at %v, a request to volume %d takes %v, want %v", c.at, i, got, c.want[i])
			}
		}
	}
}

func TestBadArgumentsAreNamed(t *testing.T) {
	for args, want := range map[string]string{
		"-limits 125MB/s true": "-limits", "-limits 125MB/s,0,1ms true": "-limits", "-limits fast,1,1ms true": "-limits",
		"-limits 1GB/s,1,1 true": "-limits", "-size 1MiB true": "-size", "-fs vfat true": "-fs", "-fs xfs": "command",
		"-limits cloud,100ms true": "period", "-limits cloud,1s/1s true": "period", "-limits cloud,0s/1s true": "pause",
	} {
		if _, err := parse(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestTheFileKeepsWhatIsWritten(t *testing.T) {
	s := &server{data: make([]byte, 8), limits: limits{throughput: 1e6, iops: 1000, latency: time.Millisecond}}
	do := func(op uint32, off uint64, size uint32, data string) reply {
		in := make([]byte, inHeader+writeHeader)
		native.PutUint32(in[4:], op)
		native.PutUint64(in[inHeader+8:], off)
		native.PutUint32(in[inHeader+16:], size)
		r, _ := s.answer(append(in, data...))
		return r
	}
	if r := do(opWrite, 5, 4, "abcd"); native.Uint32(r.body) != 3 || r.due.IsZero() {
		t.Errorf("a write beyond the end: %+v", r)
	}
	if r := do(opRead, 4, 100, ""); string(r.body) != "\x00abc" || len(do(opRead, 100, 1, "").body) != 0 {
		t.Errorf("a read: %+v", r)
	}
}
