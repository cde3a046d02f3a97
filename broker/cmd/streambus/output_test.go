package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/creack/pty"
	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/content"
)

type sample struct {
	Name  string   `json:"name"`
	IDs   []int32  `json:"ids"`
	Words []string `json:"words"`
	Count int      `json:"count"`
}

// TestTablesAreForAwk checks that every line has one word per column and no control characters, whatever the values.
func TestTablesAreForAwk(t *testing.T) {
	all := []sample{
		{"plain", []int32{1, 2}, []string{"a:0,1", "b:2"}, 1},
		{"", nil, nil, 0},
		{"two words", []int32{}, []string{"x y"}, -1},
		{"\x1b[31m\n\t\"\u202e\xff", []int32{3}, []string{""}, 2},
	}
	c := &cobra.Command{}
	var out bytes.Buffer
	c.SetOut(&out)
	if err := printRows(c, format{}, all); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	if len(lines) != len(all)+1 {
		t.Fatalf("%d lines:\n%q", len(lines), out.String())
	}
	for _, line := range lines {
		if n := len(strings.Fields(line)); n != 4 {
			t.Errorf("%d columns: %q", n, line)
		}
		if strings.ContainsAny(line, "\x1b\t\u202e") || strings.Contains(line, "\xff") {
			t.Errorf("unescaped control character: %q", line)
		}
	}
	for i, want := range map[int]string{0: "NAME IDS WORDS COUNT", 1: "plain 1,2 a:0,1;b:2 1", 2: "- - - 0",
		3: `"two\x20words" - "x\x20y" -`} {
		if got := strings.Join(strings.Fields(lines[i]), " "); got != want {
			t.Errorf("line %d: %q, want %q", i, got, want)
		}
	}
	out.Reset()
	if err := printRows[sample](c, format{json: true}, nil); err != nil || strings.TrimSpace(out.String()) != "[]" {
		t.Errorf("no rows in JSON: %q, %v", out.String(), err)
	}
}

// TestTextStaysText checks that the last column is verbatim, except for invisible characters and apparent column
// breaks.
func TestTextStaysText(t *testing.T) {
	c := &cobra.Command{}
	var out bytes.Buffer
	c.SetOut(&out)
	why := `the "seal" is corrupt; it is rebuilt`
	if err := printRows(c, format{}, []struct {
		File string `json:"file"`
		Why  string `json:"why"`
	}{{"a b", why}}); err != nil || out.String() != "FILE      WHY\n\"a\\x20b\"  "+why+"\n" {
		t.Errorf("%v\n%s", err, out.String())
	}
	for in, want := range map[string]string{
		"": "-", "käse 東京": "käse 東京", `a\b "c"`: `a\b "c"`, "\ufffd": "\ufffd", "a  b": `"a  b"`, " a": `" a"`,
		"a ": `"a "`, `"a"`: `"\"a\""`,
		"a\tb": `"a\tb"`, "a\x1b[31m": `"a\x1b[31m"`, "a\xff": `"a\xff"`, "a\u202eb": `"a\u202eb"`, "a\u00a0b": `"a\u00a0b"`,
	} {
		if got := quotePhrase(in); got != want {
			t.Errorf("%q: %s, want %s", in, got, want)
		}
	}
}

// TestNumbersAreDigits checks that tables format numbers as JSON does.
func TestNumbersAreDigits(t *testing.T) {
	for v, want := range map[float64]string{10_000_000: "10000000", 0.01: "0.01", -1: "-1", 1 << 40: "1099511627776"} {
		if got := cellOf(reflect.ValueOf(v), quoteWord); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestRecordsAreEscapedOnATerminal(t *testing.T) {
	var out bytes.Buffer
	in := []byte("käse\n\ta\x1b[31m\x00\xff\u009b")
	if n, err := (escapingWriter{&out}).Write(in); err != nil || n != len(in) {
		t.Fatal(n, err)
	}
	if got, want := out.String(), "käse\n\ta\\x1b[31m\\x00\\xff\\xc2\\x9b"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRecordsInJSON(t *testing.T) {
	b := asJSON(nil, &admin.Record{Topic: "t", Offset: 7}, content.Field{}, content.Field{Data: []byte{0xff}})
	var got map[string]any
	if err := json.Unmarshal(b, &got); err != nil {
		t.Fatal(err)
	}
	if got["key"] != nil || got["offset"] != 7.0 || got["value"].(map[string]any)["base64"] != "/w==" || strings.Count(string(b), "\n") != 1 {
		t.Errorf("%s", b)
	}
}

// onTerminal returns the lines that write sends to an 80-column terminal.
func onTerminal(t *testing.T, write func(tty *os.File)) []string {
	t.Helper()
	master, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no pseudo-terminal available: %v", err)
	}
	defer master.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: 80}); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer tty.Close()
		write(tty)
	}()
	text, _ := io.ReadAll(master) // closing the terminal ends the read with an error
	return strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
}

// TestHelpFitsATerminal checks that all help text except examples wraps at the terminal's width.
func TestHelpFitsATerminal(t *testing.T) {
	lines := onTerminal(t, func(tty *os.File) {
		root := rootCommand()
		root.SetOut(tty)
		root.SetArgs([]string{"topic", "consume", "--help"})
		if err := root.Execute(); err != nil {
			t.Error(err)
		}
	})
	flags := slices.Index(lines, "Flags:")
	if flags < 0 {
		t.Fatalf("no flags:\n%s", strings.Join(lines, "\n"))
	}
	for i, l := range lines {
		if (i > flags || !strings.HasPrefix(l, " ")) && len([]rune(l)) > 80 {
			t.Errorf("%d columns: %q", len([]rune(l)), l)
		}
	}
}
