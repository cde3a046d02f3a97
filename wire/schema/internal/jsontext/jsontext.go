// Package jsontext reads and writes the JSON in which Avro schemas and JSON Schemas are written.
package jsontext

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// maxDepth allows four JSON levels per level of a schema: a record, its fields, a field and a union.
const maxDepth = 4 * limit.Depth

// Parse decodes one JSON document, with numbers as json.Number. It checks the nesting first.
func Parse(text []byte) (any, error) {
	if Depth(text) > maxDepth {
		return nil, limit.ErrDepth
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			line := 1 + bytes.Count(text[:min(int(syntax.Offset), len(text))], []byte("\n"))
			return nil, fmt.Errorf("invalid JSON in line %d: %w", line, err)
		}
		return nil, errors.New("invalid JSON: the text is empty or incomplete")
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("there is more than one JSON document")
	}
	return v, nil
}

// Depth returns the deepest nesting of arrays and objects in text, which need not be valid.
func Depth(text []byte) (deepest int) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case !quoted && (c == '[' || c == '{'):
			depth++
			deepest = max(deepest, depth)
		case !quoted && (c == ']' || c == '}'):
			depth--
		}
	}
	return deepest
}

// AppendCanonical appends a value from Parse without whitespace, with sorted keys, and with 1.50 written as 1.5.
func AppendCanonical(dst []byte, v any) []byte { return AppendSorted(dst, v, trimZeros) }

// AppendSorted appends a value from Parse without whitespace, with sorted keys, and with each number as spell returns it.
func AppendSorted(dst []byte, v any, spell func(number string) string) []byte {
	switch v := v.(type) {
	case map[string]any:
		dst = append(dst, '{')
		for _, key := range slices.Sorted(maps.Keys(v)) {
			dst = append(AppendSorted(append(AppendString(dst, key), ':'), v[key], spell), ',')
		}
		return Close(dst, '}')
	case []any:
		dst = append(dst, '[')
		for _, item := range v {
			dst = append(AppendSorted(dst, item, spell), ',')
		}
		return Close(dst, ']')
	case string:
		return AppendString(dst, v)
	case json.Number:
		return append(dst, spell(string(v))...)
	case bool:
		return fmt.Append(dst, v)
	}
	return append(dst, "null"...)
}

func trimZeros(number string) string {
	if strings.Contains(number, ".") && !strings.ContainsAny(number, "eE") {
		return strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
	}
	return number
}

// ByValue returns one spelling for all numbers of one value: 0.0001 and 1.0E-4 are both 1e-4.
func ByValue(number string) string {
	mantissa, power, hasPower := strings.Cut(strings.ToLower(number), "e")
	exponent, err := strconv.ParseInt(power, 10, 32)
	if hasPower && err != nil {
		return number
	}
	unsigned := strings.TrimPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	exponent += int64(len(whole) - len(digits))
	if digits = strings.TrimLeft(digits, "0"); digits == "" {
		return "0"
	}
	return mantissa[:len(mantissa)-len(unsigned)] + digits + "e" + strconv.FormatInt(exponent, 10)
}

// Close ends an array or object whose members were each followed by a comma.
func Close(dst []byte, bracket byte) []byte {
	return append(bytes.TrimSuffix(dst, []byte(",")), bracket)
}

// AppendString appends s as a JSON string. Invalid UTF-8 becomes U+FFFD.
func AppendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		dst = AppendRune(dst, r)
	}
	return append(dst, '"')
}

// AppendRune appends a character of a JSON string. It escapes all control characters, so that output is safe to print
// on a terminal.
func AppendRune(dst []byte, r rune) []byte {
	const hex = "0123456789abcdef"
	switch {
	case r == '"' || r == '\\':
		return append(dst, '\\', byte(r))
	case r == '\n':
		return append(dst, `\n`...)
	case r < ' ' || r >= 0x7f && r < 0xa0:
		return append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
	}
	return utf8.AppendRune(dst, r)
}
