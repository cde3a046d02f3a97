package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
)

func TestCutoverSummaryIsShort(t *testing.T) {
	var checks []admin.MirrorCheck
	for i := range 1000 {
		checks = append(checks, admin.MirrorCheck{Kind: "partition", Name: fmt.Sprint("t-", i), Result: "ok"},
			admin.MirrorCheck{Kind: "group", Name: fmt.Sprint("g", i), Result: "note", Detail: fmt.Sprint("remark ", i%10)})
	}
	got := summarizeMirrorChecks(checks, screenRows)
	if strings.Count(got, "\n") != screenRows+2 || !strings.Contains(got, "note: group g0, g10, g20") || !strings.Contains(got, "6 notes omitted") {
		t.Error(got)
	}
}
