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

func TestBadArgumentsAreNamed(t *testing.T) {
	for args, want := range map[string]string{
		"-limits 125MB/s true": "-limits", "-limits 125MB/s,0,1ms true": "-limits", "-limits fast,1,1ms true": "-limits",
		"-limits 1GB/s,1,1 true": "-limits", "-size 1MiB true": "-size", "-fs vfat true": "-fs", "-fs xfs": "command",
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
