package main

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/internal/columns"
)

// format is the value of --format.
type format struct{ json bool }

// String implements pflag.Value.
func (f *format) String() string {
	if f.json {
		return "json"
	}
	return "text"
}

// Set implements pflag.Value.
func (f *format) Set(s string) error {
	if s != "text" && s != "json" {
		return fmt.Errorf("must be text or json")
	}
	f.json = s == "json"
	return nil
}

// Type implements pflag.Value.
func (f *format) Type() string { return "text|json" }

// printRows prints a slice of structs as one JSON array, or as a table.
func printRows[T any](c *cobra.Command, f format, all []T) error { return printTable(c, f, all) }

// printTable is printRows for a slice whose type is known only at run time.
func printTable(c *cobra.Command, f format, rows any) error {
	if f.json {
		if reflect.ValueOf(rows).IsNil() {
			rows = []any{}
		}
		return printJSON(c.OutOrStdout(), rows)
	}
	_, err := io.WriteString(c.OutOrStdout(), renderRows(rows, columns.Of(c.OutOrStdout())))
	return err
}

// messages returns standard error for sentences, which a terminal gets wrapped.
func messages(c *cobra.Command) io.Writer { return columns.Fit(c.ErrOrStderr()) }

// cellOf formats a field as a table cell. text is quoteWord or quotePhrase.
func cellOf(v reflect.Value, text func(string) string) string {
	if v.Kind() == reflect.Float64 { // as in JSON: 10000000, not 1e+07
		return strconv.FormatFloat(v.Float(), 'f', -1, 64)
	}
	if v.Kind() != reflect.Slice {
		return text(fmt.Sprint(v.Interface()))
	}
	items := make([]string, v.Len())
	for i := range items {
		items[i] = cellOf(v.Index(i), text)
	}
	sep := ","
	if v.Type().Elem().Kind() == reflect.String {
		sep = ";"
	}
	if len(items) == 0 {
		return noValue
	}
	return strings.Join(items, sep)
}

// quoteWord returns s as one word of printable characters. If necessary it quotes s as in Go, with \x20 for a space.
func quoteWord(s string) string {
	if s == "" {
		return noValue
	}
	for _, r := range s {
		if r == ' ' || r == '"' || !strconv.IsPrint(r) || r == utf8.RuneError {
			return strings.ReplaceAll(strconv.Quote(s), " ", `\x20`)
		}
	}
	return s
}

// quotePhrase returns s unchanged, unless it has invisible or control characters or could be mistaken for a column
// break. Then it quotes s as in Go.
func quotePhrase(s string) string {
	hidden := func(r rune) bool { return !strconv.IsPrint(r) }
	switch {
	case s == "":
		return noValue
	case !utf8.ValidString(s), strings.ContainsFunc(s, hidden), strings.Contains(s, "  "), strings.TrimSpace(s) != s, s[0] == '"':
		return strconv.Quote(s)
	}
	return s
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}
