package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/enginectl"
)

func TestSetAsideProblems(t *testing.T) {
	now := time.Now()
	for _, x := range []struct {
		state enginectl.CopyState
		age   time.Duration
		codes int
		want  string
	}{
		{enginectl.PendingCopy, time.Second, 0, ""},
		{enginectl.PendingCopy, pendingGrace, 1, "takes 2.0 KiB; the broker deletes orders-0.1 once"},
		{enginectl.KeptCopy, 0, 1, "takes 2.0 KiB; delete orders-0.1 when"},
		{enginectl.LastCopy, 0, 1, "records_set_aside set-aside/ has the last copy"},
	} {
		got := setAsideProblems([]enginectl.Copy{{Dir: "/d/set-aside/orders-0.1", State: x.state, Bytes: 2048, Since: now.Add(-x.age)}}, now)
		if len(got) != x.codes || !strings.Contains(fmt.Sprint(got), x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}
