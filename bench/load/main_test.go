package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
)

func TestAnUnknownScriptIsAnError(t *testing.T) {
	var out bytes.Buffer
	err := run(context.Background(), []string{"spike", "nothing"}, &out, &out)
	if err == nil || !strings.Contains(err.Error(), "nothing: unknown script; want one of throughput, ") || out.Len() > 0 {
		t.Errorf("%v: %s", err, out.String())
	}
}
