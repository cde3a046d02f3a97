package live

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

func TestReportEndsWithTheVerdict(t *testing.T) {
	testenv.RealTime(t)
	r, err := ServeReport(0, &report.Results{Script: "a.star", Partial: true,
		Verdict: report.Verdict{Reasons: []string{"3 records were lost", "a: " + report.PartialReason + "5s of load"}}})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(r.URL(), "http://127.0.0.1:") {
		t.Fatalf("%s is not on loopback", r.URL())
	}
	resp, err := http.Get(r.URL() + "events")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	r.Publish(&report.Results{Script: "a.star", Verdict: report.Verdict{Pass: true}})
	closed := make(chan error, 1)
	go func() { closed <- r.Close() }()
	body, err := io.ReadAll(resp.Body)
	events := strings.Split(strings.TrimSpace(string(body)), "\n\n")
	if closeErr := <-closed; err != nil || closeErr != nil || len(events) != 3 {
		t.Fatalf("%d events, want 3: %v, %v", len(events), err, closeErr)
	}
	for i, want := range []string{"RUNNING a.star", "PASS a.star", "event: end"} {
		if !strings.Contains(events[i], want) {
			t.Errorf("event %d lacks %q", i, want)
		}
	}
	if !strings.Contains(events[0], "3 records were lost") || strings.Contains(events[0], report.PartialReason) {
		t.Error("a running test must list its failures, and being unfinished is not one")
	}
}

func TestReportChecksTheHostName(t *testing.T) {
	handler := localOnly(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for host, want := range map[string]int{"127.0.0.1:5665": 200, "localhost": 200, "[::1]:8000": 200, "localhost.test:5665": 403} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, &http.Request{Host: host})
		if w.Code != want {
			t.Errorf("%s: status %d, want %d", host, w.Code, want)
		}
	}
}

func TestReportHasTheVerdictOfAllRepeats(t *testing.T) {
	r := &Report{}
	shows := func(wants ...string) {
		t.Helper()
		page, err := r.current.Load().page()
		for _, want := range wants {
			if err != nil || !strings.Contains(page, want) {
				t.Errorf("%v: the page lacks %q", err, want)
			}
		}
	}
	finish := r.Repeat(2)
	r.Publish(&report.Results{Verdict: report.Verdict{ExitCode: int(plan.ExitThreshold), Reasons: []string{"too slow"}}})
	shows("<title>RUNNING", "run 1: too slow")
	r.Publish(&report.Results{Partial: true})
	shows("<title>RUNNING", "run 1: too slow", "This page shows run 2.")
	r.Publish(&report.Results{Verdict: report.Verdict{Pass: true}})
	finish(plan.ExitThreshold)
	shows("<title>FAIL", "Exit code 99", "run 1: too slow", "1 passed, 1 failed")
}
