//go:build e2e

package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/browser"
	"github.com/streambus/streambus/tools/testenv"
)

var screenshots = flag.String("screenshots", "", "save the states of the live report in this directory")

func TestLiveReportInBrowser(t *testing.T) {
	t.Parallel()
	page := browser.Open(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	await := func(state, condition string) {
		t.Helper()
		testenv.Eventually(t, "the page is "+state, func() (ok bool) {
			must(page.Eval("Boolean("+condition+")", &ok))
			return ok
		})
		if *screenshots != "" {
			image, err := page.Screenshot()
			must(err)
			must(os.WriteFile(filepath.Join(*screenshots, state+".png"), image, 0o644))
		}
	}
	// start opens the page of a run that lasts until the test ends it.
	start := func() *os.Process {
		dir := testenv.MemDir(t)
		log, err := os.Create(filepath.Join(dir, "stderr"))
		must(err)
		defer log.Close()
		cmd := exec.CommandContext(t.Context(), testenv.Program(t, "loadscript"), "run", "--topic", "orders", "--rate", "100/s",
			"--duration", "10m", "--brokers", fakeCluster(t)[0], "--out", dir, "--quiet", "--live-report", "0")
		cmd.Stderr = log
		must(cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // a signal ends it
		var url []byte
		testenv.Eventually(t, "the run prints its address", func() bool {
			printed, err := os.ReadFile(log.Name())
			must(err)
			url = regexp.MustCompile(`http://127\.0\.0\.1:\d+/`).Find(printed)
			return url != nil
		})
		must(page.Navigate(string(url)))
		return cmd.Process
	}
	const (
		header = `document.querySelector("header").textContent`
		rate   = `[data-plot=rate]`
	)

	must(page.Resize(360, 900))
	run := start()
	await("started", header+`.includes("RUNNING")`)
	await("plotting", header+`.includes("RUNNING") && document.querySelector("`+rate+` canvas") && !`+header+`.includes("results end")`)

	// The reader zooms in, hides a line, scrolls, and focuses a section. One script does all that, so that no update intervenes.
	must(page.Eval(`{
		window.plotOf = () => uPlot.sync("s0").plots.find(u => u.root.closest("`+rate+`"));
		window.before = plotOf();
		before.setScale("x", {min: .5, max: 1.5});
		before.setSeries(1, {show: false});
		window.tableOf = () => document.querySelector(".scroll:has(.numbers)");
		window.summaryOf = () => document.querySelector("section summary");
		tableOf().scrollTo(40, 0);
		summaryOf().focus();
		scrollTo(0, 300);
	}`, nil))
	must(run.Signal(os.Interrupt))
	await("finished", header+`.includes("The run was interrupted") && document.title.startsWith("FAIL")`)
	await("as the reader left it", `plotOf() != before && plotOf().scales.x.max == 1.5 && !plotOf().series[1].show && scrollY == 300`)
	await("scrolled and focused", `tableOf().scrollLeft == 40 && document.activeElement == summaryOf()`)
	if errs := page.Errors(); len(errs) > 0 {
		t.Errorf("errors in the console: %q", errs)
	}

	must(start().Kill())
	await("disconnected", header+`.includes("DISCONNECTED")`)
}
