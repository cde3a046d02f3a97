//go:build clients

package clients

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// chartRows are what the tests of TLS and logins find out of each client, in the order of the page. what says how; "" goes without saying.
var chartRows = []struct{ name, what string }{
	{"TLS", "the broker's certificate is one of `streambus tls init`"},
	{"a certificate of its own", "the broker knows the client by it (`ssl.client.auth=required`)"},
	{"SCRAM-SHA-512", "over TLS, as all logins"},
	{"SCRAM-SHA-256", ""},
	{"PLAIN", ""},
	{"OAUTHBEARER", "with a token of an identity provider; Debian's kcat cannot get one"},
	{"new logins", "the client logs in again on live connections, under load (KIP-368); kcat was not asked: it sends a record and goes"},
	{"wrong password", ""},
	{"unknown user", ""},
	{"no login", "at a listener that wants one"},
	{"other mechanism", "which the listener does not take"},
	{"unknown authority", "the client does not trust who signed the broker's certificate"},
	{"wrong host name", "the broker's certificate does not name the host that the client connects to"},
	{"no certificate", "at a listener that wants one"},
	{"no right", "to the topic"},
	{"no TLS", "at a port with TLS"},
	{"TLS for nothing", "at a port in the clear"},
}

// mistakes is the first row where something is wrong on purpose.
const mistakes = "wrong password"

// chart gathers outcomes from tests that run side by side.
type chart struct {
	mu    sync.Mutex
	cells map[[2]string]string // by row and client
}

var secured = chart{cells: map[[2]string]string{}}

// note takes down how a row came out for a client. Once failed is failed.
func (c *chart) note(row, client, is string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := [2]string{row, client}; c.cells[at] != "**FAIL**" {
		c.cells[at] = is
	}
}

// passed is what a test's end says of a cell.
func passed(ok bool) string {
	if ok {
		return "pass"
	}
	return "**FAIL**"
}

// keep takes over what the page says of cells that no test has filled this time.
func (c *chart) keep(old []byte) {
	for line := range strings.Lines(string(old)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "| "), " | ")
		for i, is := range cells[1:] {
			if at := [2]string{cells[0], visitors[min(i, len(visitors)-1)].name}; len(cells) == len(visitors)+1 && c.cells[at] == "" {
				c.cells[at] = is
			}
		}
	}
}

const chartTitle = "## TLS and logins\n"

// section writes the part of docs/reference/clients.md. lacks names a cell that no test has filled.
func (c *chart) section() (text []byte, lacks string) {
	var b bytes.Buffer
	b.WriteString(chartTitle + `
Each client comes in by what ` + "`streambus client config`" + ` prints for it, or by the settings in [TLS](../operations/tls.md).

`)
	head := func(first string) {
		fmt.Fprintf(&b, "| %s |", first)
		for _, v := range visitors {
			fmt.Fprintf(&b, " %s |", v.name)
		}
		b.WriteString("\n|" + strings.Repeat("---|", len(visitors)+1) + "\n")
	}
	head("it works")
	for _, row := range chartRows {
		if row.name == mistakes {
			b.WriteString("\nThe same clients with something wrong. **pass**: the client gives up with an error, and the broker's log says what it needs.\n\n")
			head("mistake")
		}
		fmt.Fprintf(&b, "| %s |", row.name)
		for _, v := range visitors {
			is := c.cells[[2]string{row.name, v.name}]
			if is == "" {
				lacks = row.name + " of " + v.name
			}
			fmt.Fprintf(&b, " %s |", is)
		}
		b.WriteByte('\n')
	}
	b.WriteByte('\n')
	for _, row := range chartRows {
		if row.what != "" {
			fmt.Fprintf(&b, "* **%s**: %s\n", row.name, row.what)
		}
	}
	b.WriteByte('\n')
	return b.Bytes(), lacks
}

const page = "../../docs/reference/clients.md"

var chartOf = regexp.MustCompile(`(?s)` + regexp.QuoteMeta(chartTitle) + `.*?\n(## |$)`)

// writtenChart is the section as the page has it.
func writtenChart() []byte {
	old, err := os.ReadFile(page)
	if err != nil {
		return nil
	}
	return bytes.TrimSuffix(chartOf.Find(old), []byte("## "))
}

// TestMain writes the chart when all tests have run. What was not tried stays as it is.
func TestMain(m *testing.M) {
	code := m.Run()
	if *record && len(secured.cells) > 0 {
		secured.keep(writtenChart())
		text, lacks := secured.section()
		old, err := os.ReadFile(page)
		switch {
		case err != nil || lacks != "":
			fmt.Println("docs/reference/clients.md keeps what it says of TLS and logins:", lacks, err)
		default:
			now := chartOf.ReplaceAllLiteral(old, append(text, "## "...))
			if err := os.WriteFile(page, now, 0o644); err != nil {
				fmt.Println(err)
				code = 1
			}
		}
	}
	os.Exit(code)
}
