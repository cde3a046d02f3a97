package main

import (
	"context"
	"io"
	"strings"
	"testing"
)

func TestCommandLine(t *testing.T) {
	for _, bad := range [][]string{{}, {"-keep", "a", "-base", "b"}, {"-base", "a"}, {"-keep", "a", "-count", "0"}} {
		if err := run(context.Background(), bad, io.Discard, io.Discard); err == nil {
			t.Errorf("%v was accepted", bad)
		}
	}
	err := run(context.Background(), []string{"-base", t.TempDir(), "-out", t.TempDir()}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "make benchmark-baseline") {
		t.Errorf("a missing baseline: %v", err)
	}
}
