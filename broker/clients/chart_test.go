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

// chartRows are the TLS and authentication checks of each client, in page order. what is an optional explanation.
var chartRows = []struct{ name, what string }{
	{"TLS", "the broker's certificate comes from `streambus tls init`"},
	{"mTLS", "the client authenticates with its certificate (`ssl.client.auth=required`)"},
	{"SCRAM-SHA-512", "over TLS, like all mechanisms here"},
	{"SCRAM-SHA-256", ""},
	{"PLAIN", ""},
	{"OAUTHBEARER", "with a token from an identity provider; Debian's kcat cannot fetch one"},
	{"re-authentication", "on live connections, under load (KIP-368); not tested with kcat, which sends one record and exits"},
	{"wrong password", ""},
	{"unknown user", ""},
	{"no authentication", "on a listener that requires it"},
	{"other mechanism", "one that the listener does not enable"},
	{"unknown CA", "the client does not trust the issuer of the broker's certificate"},
	{"wrong host name", "the broker's certificate does not name the host that the client connects to"},
	{"no certificate", "on a listener that requires it"},
	{"no ACL", "for the topic"},
	{"no TLS", "on a TLS listener"},
	{"unexpected TLS", "on a plaintext listener"},
}

// firstNegativeRow is the first row with a deliberate misconfiguration.
const firstNegativeRow = "wrong password"

// chart collects outcomes from parallel tests.
type chart struct {
	mu    sync.Mutex
	cells map[[2]string]string // by row and client
}

var securityChart = chart{cells: map[[2]string]string{}}

// set records a client's outcome for a row. A failure is never overwritten.
func (c *chart) set(row, client, is string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := [2]string{row, client}; c.cells[at] != "**FAIL**" {
		c.cells[at] = is
	}
}

// passed converts a test result to a cell.
func passed(ok bool) string {
	if ok {
		return "pass"
	}
	return "**FAIL**"
}

// keep copies from the existing page the cells that no test filled in this run.
func (c *chart) keep(old []byte) {
	for line := range strings.Lines(string(old)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "| "), " | ")
		for i, is := range cells[1:] {
			if at := [2]string{cells[0], clientKinds[min(i, len(clientKinds)-1)].name}; len(cells) == len(clientKinds)+
				1 && c.cells[at] == "" {
				c.cells[at] = is
			}
		}
	}
}

const chartTitle = "## TLS and authentication\n"

// section renders the chart for docs/reference/clients.md. missing names a cell that no test has filled.
func (c *chart) section() (text []byte, missing string) {
	var b bytes.Buffer
	b.WriteString(chartTitle + `
Each client connects with the configuration that ` + "`streambus client config`" + ` prints for it, or with the settings in [TLS](../operations/tls.md).

`)
	head := func(first string) {
		fmt.Fprintf(&b, "| %s |", first)
		for _, v := range clientKinds {
			fmt.Fprintf(&b, " %s |", v.name)
		}
		b.WriteString("\n|" + strings.Repeat("---|", len(clientKinds)+1) + "\n")
	}
	head("check")
	for _, row := range chartRows {
		if row.name == firstNegativeRow {
			b.WriteString("\nThe same clients, misconfigured. **pass**: the client fails with an error, and the broker's log says what to fix.\n\n")
			head("misconfiguration")
		}
		fmt.Fprintf(&b, "| %s |", row.name)
		for _, v := range clientKinds {
			is := c.cells[[2]string{row.name, v.name}]
			if is == "" {
				missing = row.name + " of " + v.name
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
	return b.Bytes(), missing
}

const page = "../../docs/reference/clients.md"

var chartOf = regexp.MustCompile(`(?s)` + regexp.QuoteMeta(chartTitle) + `.*?\n(## |$)`)

// writtenChart returns the section as it is on the page.
func writtenChart() []byte {
	old, err := os.ReadFile(page)
	if err != nil {
		return nil
	}
	return bytes.TrimSuffix(chartOf.Find(old), []byte("## "))
}

// TestMain writes the chart after all tests have run. Cells that were not tested keep their value.
func TestMain(m *testing.M) {
	code := m.Run()
	if *record && len(securityChart.cells) > 0 {
		securityChart.keep(writtenChart())
		text, missing := securityChart.section()
		old, err := os.ReadFile(page)
		switch {
		case err != nil || missing != "":
			fmt.Println("the TLS and authentication section of docs/reference/clients.md was not updated:", missing, err)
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
