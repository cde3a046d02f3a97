package main

import (
	"strings"
	"testing"
)

func TestFormatReadsCRLFAsLF(t *testing.T) {
	const text = "\"\"\"Title.\n\nMore.\n\"\"\"\n\nx = 1 + \\\n    2\ny = r\"\"\"a\nb\"\"\"\n"
	want, problems := format("x.star", []byte(text))
	if problems != nil {
		t.Fatal(problems)
	}
	got, problems := format("x.star", []byte(strings.ReplaceAll(text, "\n", "\r\n")))
	if problems != nil || string(got) != string(want) {
		t.Errorf("got %q, %v; want %q", got, problems, want)
	}
}
