//go:build e2e

package output

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/testsupport/browser"
	"github.com/streambus/streambus/tools/testenv"
)

// timeout only guards against hangs; it asserts nothing about speed.
const timeout = time.Minute

// open loads the page of a realistic run in an interactive browser.
func open(t *testing.T) *browser.Page {
	t.Helper()
	page := browser.Open(t)
	path := filepath.Join(testenv.MemDir(t), "report.html")
	if err := os.WriteFile(path, []byte(render(t, realisticRun(180, 1))), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(page.Resize(1200, 900), page.Navigate("file://"+path)); err != nil {
		t.Fatal(err)
	}
	if !eventually(func() bool { return js[bool](t, page, `document.documentElement.dataset.ready === "yes"`) }) {
		t.Fatalf("the page never becomes ready: %q", page.Errors())
	}
	return page
}

func js[T any](t *testing.T, page *browser.Page, expression string) (v T) {
	t.Helper()
	if err := page.Eval(expression, &v); err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// eventually polls cond until it holds or the timeout expires. The page reacts to input on a later frame.
func eventually(cond func() bool) bool {
	for end := time.Now().Add(timeout); !cond(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// legendTime is what a plot's legend shows as the time under the cursor.
func legendTime(t *testing.T, page *browser.Page, plot string) string {
	t.Helper()
	return js[string](t, page, fmt.Sprintf(`document.querySelector('[data-plot="%s"] .u-series .u-value').textContent`, plot))
}

func TestPageInteraction(t *testing.T) {
	page := open(t)
	do := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}

	// The keyboard moves one cursor across all plots, and the live region announces the values.
	do(page.Focus(`[data-plot="rate"]`), page.Type(strings.Repeat(browser.ArrowRight, 3)))
	at := func(plot string) string { return legendTime(t, page, plot) }
	announced := func() string { return js[string](t, page, `document.querySelector(".live").textContent`) }
	if !eventually(func() bool {
		return regexp.MustCompile(`^3 s \(\d\d:\d\d:\d\d\)$`).MatchString(at("rate")) && at("cpu") == at("rate") &&
			strings.Contains(announced(), "offered")
	}) {
		t.Errorf("after three steps the rate is at %q, the processor at %q; said: %q", at("rate"), at("cpu"), announced())
	}

	// A drag zooms all plots, Escape zooms out.
	over, err := page.Reveal(`[data-plot="rate"] .u-over`)
	do(err, page.Drag(over.At(.5, .5), over.At(.6, .5), over.At(.75, .5)), page.Hover(over.At(.01, .5)))
	for _, plot := range []string{"rate", "produce", "memory"} {
		if !eventually(func() bool { return strings.HasPrefix(at(plot), "1m3") }) {
			t.Errorf("zoomed into [1m30s, 2m15s), the left edge of %s is at %s", plot, at(plot))
		}
	}
	do(page.Focus(`[data-plot="rate"]`), page.Type(browser.Escape), page.Hover(over.At(.02, .5)))
	if !eventually(func() bool { return !strings.HasPrefix(at("memory"), "1m") }) {
		t.Errorf("zoomed out, the left edge is at %s", at("memory"))
	}

	// The heat map shows the cell under the pointer.
	heat, err := page.Reveal(`[data-plot="heat"] .u-over`)
	do(err, page.Hover(heat.At(.4, .8)))
	readout := func() string {
		return js[string](t, page, `document.querySelector('[data-plot="heat"]').parentElement.querySelector(".readout").textContent`)
	}
	if !eventually(func() bool { return strings.HasSuffix(readout(), "records") && strings.Contains(readout(), "ms") }) {
		t.Errorf("the heat map says %q", readout())
	}

	// A line can be switched off from the keyboard.
	do(page.Focus(`[data-plot="rate"] .u-series:nth-child(2)`), page.Type(browser.Enter))
	if !js[bool](t, page, `document.querySelector('[data-plot="rate"] .u-series:nth-child(2)').classList.contains("u-off")`) {
		t.Error("Enter on a legend's entry does not switch its line off")
	}

	// The page needs no horizontal scrolling, even at phone width, and redraws in dark mode.
	wide := func() int { return js[int](t, page, `document.documentElement.scrollWidth`) }
	for _, width := range []int{1200, 800, 390} {
		do(page.Resize(width, 800))
		if !eventually(func() bool { return wide() <= width }) {
			t.Errorf("on a screen of %d points the page is %d wide", width, wide())
		}
	}
	do(page.SetColorScheme("dark"))
	color := func() string { return js[string](t, page, `getComputedStyle(document.body).backgroundColor`) }
	if !eventually(func() bool { return color() == "rgb(15, 20, 26)" }) {
		t.Errorf("the dark page is %s", color())
	}
	if e := js[string](t, page, `document.documentElement.dataset.error || ""`); e != "" {
		t.Errorf("the page reports %q", e)
	}
}

func TestPageLayout(t *testing.T) {
	open(t).CheckReportLayout(t, `[data-plot="rate"], [data-plot="produce"]`, ".scroll, .facts")
}
