package main

import (
	"io"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestFlagsImplyRun(t *testing.T) {
	for line, prefix := range map[string]string{
		"--brokers b:1":                   "run @std/load.star --correctness-only ",
		"--rate 5 --bootstrap-server=b:1": "run @std/load.star ",
		"--brokers b:1 --scenario spike":  "run ", "--brokers b:1 my.star": "run ",
		"--brokers b:1 plan my.star": "", "rnu --brokers b:1": "", "--version": "", "": "",
	} {
		if got := strings.Join(impliedRun(newRoot(io.Discard, io.Discard), strings.Fields(line)), " "); got != prefix+line {
			t.Errorf("%q became %q", line, got)
		}
	}
}

func TestTheDefaultLoadHasItsOwnTopic(t *testing.T) {
	c := newTopicCluster(t)
	c.expect("--brokers BROKER --records 5 --format json --out "+t.TempDir(), plan.ExitPass, `"acked": ?5\b`)
	if left := c.TopicInfo("loadscript-load"); left != nil || len(c.records()) > 0 {
		t.Errorf("the load left its topic (%v), or wrote to another", left)
	}
}
