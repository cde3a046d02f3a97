//go:build e2e

package console

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/testsupport/browser"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	screenshots = flag.String("screenshots", "", "save each page of the console in this `directory`, in both themes and widths")
	warmUp      = flag.Duration("warm-up", 5*time.Minute, "with -screenshots: how long traffic runs first, to fill the charts")
)

// A tab is a browser tab that is logged in to one broker's console.
type tab struct {
	*testing.T
	page   *browser.Page
	origin string
}

// openTab logs a browser in. A script error or a violation of the content security policy fails the test.
func openTab(t *testing.T, page *browser.Page, address, user string) tab {
	t.Helper()
	t.Cleanup(func() {
		for _, text := range page.Errors() {
			if !strings.HasPrefix(text, "Failed to load resource") && !strings.Contains(text, "frame-ancestors") {
				t.Errorf("in the browser: %s", text)
			}
		}
	})
	b := tab{t, page, "https://" + address}
	b.must(page.Resize(1280, 800))
	// The browser answers the challenge with the credentials in the URL, and remembers them as if they had been typed.
	b.must(page.Navigate(fmt.Sprintf("https://%s:%s@%s/console/assets/icon.svg", user, harness.WebPassword, address)))
	return b
}

func (b tab) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatalf("%v\n%s", err, b.eval("location.href + document.body.innerText"))
	}
}

// eval returns the value of an expression as text, or "" while the page is being replaced.
func (b tab) eval(expression string) (text string) {
	_ = b.page.Eval("String("+expression+")", &text)
	return text
}

func (b tab) open(path string) {
	b.Helper()
	b.must(b.page.Navigate(b.origin + "/console" + path))
}

// until waits for an expression to be true.
func (b tab) until(expression string) {
	b.Helper()
	for end := time.Now().Add(harness.Timeout / 2); b.eval("document.readyState === 'complete' && !!("+expression+")") != "true"; {
		if time.Now().After(end) {
			b.Fatalf("never true: %s\non the page %s", expression, b.eval("location.href + document.body.innerText"))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// sees waits until the page shows each text.
func (b tab) sees(texts ...string) {
	b.Helper()
	for _, text := range texts {
		b.until(fmt.Sprintf(`document.body.innerText.replace(/\s+/g, " ").includes(%q)`, text))
	}
}

// press activates the first link or button whose text starts with label, by keyboard.
func (b tab) press(label string) {
	b.Helper()
	b.until(fmt.Sprintf(`(e => (e?.focus(), e && e === document.activeElement))([...document.querySelectorAll("main :is(a, button)")].find(
		e => !e.matches(".crumb") && e.innerText.trim().startsWith(%q)))`, label))
	b.must(b.page.Type(browser.Enter))
}

func (b tab) fill(name, text string) {
	b.Helper()
	b.until(fmt.Sprintf(`(e => (e?.focus(), e))(document.querySelector("[name=%s]"))`, name))
	b.must(b.page.Type(text))
}

// consolePaths lists every page and form for the shop.
func consolePaths(ordersID string) []string {
	orders := "?topic=orders&id=" + ordersID
	return []string{"/", "/brokers/2", "/topics", "/topics/orders", "/topics/orders?q=.status%3DFAILED",
		"/topics/orders/records/0/5", "/topics/orders/partitions", "/topics/orders/groups", "/topics/orders/settings",
		"/topics/orders/access", "/topics/warehouse.inventory.stock-levels.compacted.v2", "/topics/missing", "/groups",
		"/schemas", "/topics/shipments/schema", "/schema?subject=shipments-value", "/schema/check?subject=shipments-value",
		"/group?name=billing", "/clients", "/clients/load", "/clients/refused", "/access", "/access/users", "/access/quotas",
		"/access/check?user=*&operation=read&resource=topic&name=orders",
		"/forms/create-topic", "/forms/topic-setting" + orders + "&key=retention.ms", "/forms/add-partitions" + orders,
		"/forms/trim-topic" + orders, "/forms/delete-topic" + orders, "/forms/produce?topic=orders",
		"/forms/delete-offsets?group=billing", "/forms/delete-schema?subject=shipments-value",
		"/forms/delete-group?group=billing", "/forms/register-schema", "/forms/create-user", "/forms/password?user=carol",
		"/forms/delete-user?user=carol", "/forms/create-acl",
		"/forms/delete-acl?principal=User:carol&permission=allow&operation=describe&resource=topic&name=payments&pattern=literal&host=*",
		"/forms/set-quota", "/forms/remove-quota?entity=user%3Danalytics&key=consumer_byte_rate"}
}

func TestConsoleInBrowser(t *testing.T) {
	page := browser.Open(t)
	s := startShop(t)
	refund := func() error {
		carol := s.as("carol", "refund-tool")
		defer carol.Close()
		return carol.ProduceSync(harness.Context(t), &kgo.Record{Topic: "payments", Value: []byte("refund")}).FirstErr()
	}
	if refund() == nil {
		t.Fatal("carol may already write")
	}
	console := openTab(t, page, s.Brokers[0].WebAddr().String(), "alice")
	if *screenshots != "" {
		s.generateTraffic()
		time.Sleep(*warmUp)
	} else {
		s.advance(time.Minute)
	}
	s.must(nil, s.billing.CommitRecords(t.Context(), s.parsed)) // as a consumer does that retries the next record
	journey := func(name string, f func(tab)) {
		if !t.Run(name, func(t *testing.T) { f(tab{t, page, console.origin}) }) {
			t.FailNow() // each builds on the state before it
		}
	}

	if *screenshots != "" || testenv.Nightly() { // otherwise only the pages of the journeys are inspected
		journey("layout", func(b tab) {
			topics, err := s.root.TopicsHealth(t.Context(), "orders")
			s.must(nil, err)
			for _, path := range consolePaths(topics[0].ID) {
				b.open(path)
				b.inspect(path)
			}
		})
	}

	journey("find a record", func(b tab) {
		b.open("/topics")
		b.eval(`document.body.dispatchEvent(new KeyboardEvent("keydown", {key: "/", bubbles: true}))`)
		b.must(b.page.Type("ord"))
		b.until(`document.querySelectorAll("tbody tr").length === 1 && location.search === "?q=ord" && document.activeElement.name === "q"`)
		b.press("orders")
		b.sees("newest first")
		b.fill("q", "key:o-4711 .status=FAILED"+browser.Enter)
		b.sees("1 match.", "Searched the whole range")
		b.until(`document.querySelector("#rows a")`)
		b.must(b.page.Click("#rows a"))
		b.sees(`"id": 9223372036854775807`, "Headers source web")
		b.inspect("/found")
		b.press("Link")
		b.sees("Browse from here", `"id": "o-4711"`)
	})

	journey("diagnose and reset a stuck group", func(b tab) {
		b.open("/")
		b.press("billing")
		b.sees("Partition invoices-0 is stuck at offset 3: billing-2", "Recent rebalances")
		b.until(`document.querySelector("[data-chart] canvas")`)
		b.inspect("/stuck")
		b.press("Show that record")
		b.sees("Offset 3", poisonRecord)
		b.open("/group?name=billing")
		b.press("Reset offsets")
		b.fill("to", "+1")
		b.sees("streambus group reset-offsets billing --to +1 --execute")
		b.press("Preview")
		b.sees("the group has members")
		s.must(nil, s.billing.LeaveGroupContext(t.Context()))
		b.press("Preview")
		b.sees("invoices 0 3 4 6")
		b.inspect("/forms/reset-offsets")
		b.press("Reset offsets")
		b.sees("of group billing, for a lag of", "Lag 6 ")
		b.until(`document.querySelector("#done .ok")`)
	})

	journey("produce and follow", func(b tab) {
		const markup = `<img src=x onerror=alert(1)>`
		b.open("/topics/invoices")
		b.press("Produce")
		b.fill("key", "o-2000")
		b.fill("value", markup)
		b.sees(`printf '%s\n' 'o-2000:` + markup + `' | streambus topic produce invoices`)
		b.press("Produce record")
		b.sees("Produced 1 record.", markup)
		b.press("Follow")
		b.sees("Following")
		s.must(s.root.Produce(t.Context(), admin.ProduceOptions{Topic: "invoices", Layout: `%v\n`}, strings.NewReader("live "+markup+"\n")))
		b.sees("live " + markup)
		b.until(`!document.querySelector("main img")`)
	})

	journey("delete records after a preview", func(b tab) {
		b.open("/topics/invoices/partitions")
		b.press("Delete records")
		b.fill("before", " 2")
		b.fill("partitions", "invoices-0"+browser.Enter)
		b.sees("This will delete 2 records")
		b.fill("confirm", "invoices "+browser.Enter)
		b.sees("Deleted 2 records in 1 partition of invoices.")
		b.open("/forms/delete-acl?principal=User:carol&permission=allow&operation=describe&resource=topic&name=payments&pattern=literal&host=*")
		b.sees("This will delete 1 ACL")
		b.inspect("/forms/delete-acl")
	})

	journey("grant a refused permission", func(b tab) {
		b.open("/clients/refused?q=carol")
		b.sees("refund-tool", "streambus acl create --allow User:carol")
		b.inspect("/refused")
		b.press("Review")
		b.fill("name", "payments")
		b.sees("streambus acl create --allow User:carol --produce --topic payments")
		b.press("Create ACL")
		b.sees("Created 3 ACLs.", "User:carol allow write topic payments")
		testenv.Eventually(b.T, "carol may write", func() bool { return refund() == nil })
	})

	journey("another site cannot use the login", func(b tab) {
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `<!doctype html><form method=post action="%s/console/forms/create-topic"><input name=name value=forged></form>
				<script>document.forms[0].submit()</script>`, b.origin)
		}))
		defer other.Close()
		b.eval(fmt.Sprintf("location = %q", other.URL))
		b.sees("requests from other web origins are refused")
		b.open("/topics/forged")
		b.sees("Not found")
	})

	journey("lose a broker while watching", func(b tab) {
		b.open("/")
		b.sees("Broker 3 Online")
		b.until(`document.querySelectorAll("[data-chart] canvas").length === 4`)
		b.eval(`document.querySelector("td a").focus()`)
		s.Brokers[2].Stop()
		b.sees("Broker 3 is down", "Broker 3 Offline", "lacks the data of broker 3")
		b.until(`document.activeElement.innerText === "Broker 1"`) // the refresh kept the focus
		b.inspect("/degraded")
		s.Brokers[0].Stop()
		b.eval("page.refresh()")
		b.sees("Not updated since")
	})
}

// layoutProblems lists content that sticks out of the window or is cut off, controls without a name, and text whose
// contrast is below WCAG AA.
const layoutProblems = `(() => {
	const problems = [], visible = (selector) => [...document.querySelectorAll(selector)].filter((e) => e.checkVisibility());
	for (const e of [document.documentElement, ...visible(".scroll, .tabs, .side nav")]) {
		if (e.scrollWidth > e.clientWidth) problems.push("overflow of " + e.tagName + "." + e.className);
	}
	for (const e of visible("a, button, input, select, textarea")) {
		if (!(e.labels?.length || e.ariaLabel || e.matches("a, button") && e.innerText.trim())) problems.push("no name: " + e.outerHTML);
	}
	const luminance = (colour) => colour.match(/[\d.]+/g).slice(0, 3).map((v) => v / 255)
		.reduce((sum, v, i) => sum + [0.2126, 0.7152, 0.0722][i] * (v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4), 0.05);
	const background = (e) => (c => c.startsWith("rgba") ? background(e.parentElement) : c)(getComputedStyle(e).backgroundColor);
	for (const e of visible("main *").filter((e) => [...e.childNodes].some((n) => n.nodeType === Node.TEXT_NODE && n.data.trim()))) {
		const ratio = luminance(getComputedStyle(e).color) / luminance(background(e));
		if (Math.max(ratio, 1 / ratio) < 4.5) problems.push("low contrast: " + e.tagName + "." + e.className);
	}
	return "[" + [...new Set(problems)] + "]";
})()`

// inspect checks the page on a phone and on a laptop, and in both themes.
func (b tab) inspect(path string) {
	b.Helper()
	type view struct {
		width int
		theme string
	}
	views := []view{{360, "dark"}, {1280, "light"}}
	if *screenshots != "" {
		views = append([]view{{360, "light"}, {1280, "dark"}}, views...)
	}
	for _, v := range views {
		b.must(b.page.Resize(v.width, 800))
		b.must(b.page.SetColorScheme(v.theme))
		if problems := b.eval(layoutProblems); problems != "[]" {
			b.Errorf("%s at %d px, %s: %s", path, v.width, v.theme, problems)
		}
		if *screenshots == "" {
			continue
		}
		b.until(`[...document.querySelectorAll("[data-chart]")].every((e) => e.firstChild?.clientWidth === e.clientWidth)`)
		png, err := b.page.Screenshot()
		if err == nil {
			name := strings.Trim(regexp.MustCompile(`&id=.*|\W+`).ReplaceAllString("console"+path, "-"), "-")
			err = os.WriteFile(filepath.Join(*screenshots, fmt.Sprintf("%s.%d.%s.png", name, v.width, v.theme)), png, 0o644)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
