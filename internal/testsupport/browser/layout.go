package browser

import (
	"fmt"
	"testing"
	"time"
)

// layoutScript is a function that describes the first fault in a report's layout, or returns "".
const layoutScript = `(charts, details, narrow) => {
	const boxes = selector => [...document.querySelectorAll(selector)].map(e => e.getBoundingClientRect());
	const [verdict] = boxes(".pill"), [a, b] = boxes(charts), [rest] = boxes(details);
	if (!verdict || !b || !rest) return "the verdict, a chart or the details are missing";
	if (document.documentElement.scrollWidth > innerWidth) return "the page scrolls horizontally";
	if (boxes("svg, svg text, canvas").some(c => c.left < 0 || c.right > innerWidth)) return "a chart is cut off";
	if (verdict.bottom > a.top || b.bottom > rest.top) return "the order is not verdict, charts, details";
	if (narrow && a.bottom > b.top) return "the charts do not stack";
	const bottom = narrow ? a.bottom : b.bottom;
	return bottom > innerHeight ? "a chart ends below the first screen, at " + bottom : "";
}`

// CheckReportLayout checks the open report on a laptop's screen and on a phone's. The verdict must come first, then two
// charts, then the details, and nothing may overflow horizontally. The first screen must show both charts, or on the
// phone, where they stack, the first. charts and details are selectors.
func (p *Page) CheckReportLayout(t *testing.T, charts, details string) {
	t.Helper()
	const laptop, phone, height = 1280, 390, 800
	for _, width := range []int{laptop, phone} {
		if err := p.Resize(width, height); err != nil {
			t.Fatal(err)
		}
		// A script resizes its charts on a later frame.
		for end := time.Now().Add(hangTimeout); ; time.Sleep(20 * time.Millisecond) {
			var fault string
			if err := p.Eval(fmt.Sprintf("(%s)(%q, %q, %t)", layoutScript, charts, details, width == phone), &fault); err != nil {
				t.Fatal(err)
			}
			if fault == "" {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("at a width of %d pixels, %s", width, fault)
			}
		}
	}
	if errs := p.Errors(); len(errs) > 0 {
		t.Errorf("the page reports %q", errs)
	}
}
