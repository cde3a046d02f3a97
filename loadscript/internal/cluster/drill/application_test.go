package drill

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestVerify(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), LogFile))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	inputs := filepath.Join(t.TempDir(), "inputs")
	if err := os.WriteFile(inputs, []byte("order\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx           context.Context
		timeout       time.Duration
		command, want string
	}{
		{t.Context(), time.Hour, `test "$(cat)" = "$WANT"`, "<nil>"},
		{t.Context(), time.Hour, "exit 3", "exit status 3"},
		{t.Context(), time.Millisecond, "sleep 60", "--hook-timeout"},
		{interrupted, time.Hour, "sleep 60", "failed"},
	} {
		o := &Operator{Log: log, Timeout: c.timeout, Note: t.Logf}
		if err := o.Verify(c.ctx, c.command, inputs, []string{"WANT=order"}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", c.command, err, c.want)
		}
	}
}
