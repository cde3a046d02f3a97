package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// objectsOnly stands for a schema of objects.
func objectsOnly(value []byte) error {
	if value[0] != '{' {
		return errors.New("not an object")
	}
	return nil
}

func TestJSONInputAsPeopleSaveIt(t *testing.T) {
	const two = `{"a":1} {"b":"]\"{"} <nil>`
	for input, want := range map[string]string{
		"\n{\"a\": 1}\n \r\n\n{\"b\": \"]\\\"{\"}":             two,
		"\ufeff{\r\n \"a\": 1\r\n}\r\n{\"b\": \"]\\\"{\"}\r\n": two,
		"[\n {\"a\": 1},\n\n {\"b\": \"]\\\"{\"}\n]\n":         two,
		`[{"a": 1}, {"b": "]\"{"}]`:                            two,
		"\xff\xfe{\x00}\x00\r\x00\n\x00":                       "{} <nil>",
		"{}\nNULL\n":                                           "{} NULL <nil>",
		"":                                                     "<nil>",
		`{"long": "` + strings.Repeat("x", 9000) + "\"}\n5\n{}": "line 2 of the input: not an object; nothing was sent",
		"{}\n\n[{},\n5]":      "item 2 of the array that starts in line 3",
		"{}\n{\"a\": 1\n{}\n": "starts in line 2 of the input is not valid JSON",
	} {
		path := filepath.Join(t.TempDir(), "input")
		if err := os.WriteFile(path, []byte(input), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		var lines []byte
		j, err := newJSONInput(f, new("NULL"), objectsOnly)
		if err == nil {
			lines, err = io.ReadAll(j)
		}
		f.Close()
		got := strings.ReplaceAll(string(lines), "\n", " ") + fmt.Sprint(err)
		if got != want && (err == nil || len(lines) > 0 || !strings.Contains(got, want)) {
			t.Errorf("%.60q: got %.200s, want %s", input, got, want)
		}
	}
}

func TestJSONInputKeepsArraysThatMatchTheSchema(t *testing.T) {
	j, _ := newJSONInput(strings.NewReader("[1, 2]\n[]\n"), nil, func([]byte) error { return nil })
	if got, err := io.ReadAll(j); string(got) != "[1,2]\n[]\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func FuzzJSONInput(f *testing.F) {
	f.Add([]byte("[{\"a\": \"\\n\"},\n{}]\n\n{}"))
	f.Fuzz(func(t *testing.T, input []byte) {
		j, _ := newJSONInput(bytes.NewReader(input), nil, objectsOnly)
		if lines, _ := io.ReadAll(j); bytes.Contains(lines, []byte("\n\n")) {
			t.Errorf("an empty record in %q", lines)
		}
	})
}
