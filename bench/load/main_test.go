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
	if err == nil || !strings.Contains(err.Error(), "nothing: no script with a short form; there are throughput, ") || out.Len() > 0 {
		t.Errorf("%v: %s", err, out.String())
	}
}
