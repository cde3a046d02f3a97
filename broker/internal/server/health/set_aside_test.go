package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
)

func TestSetAsideProblems(t *testing.T) {
	now := time.Now()
	for _, x := range []struct {
		state engine.CopyState
		age   time.Duration
		codes int
		want  string
	}{
		{engine.PendingCopy, time.Second, 0, ""},
		{engine.PendingCopy, pendingGrace, 1, "takes 2.0 KiB; the broker deletes orders-0.1 once"},
		{engine.KeptCopy, 0, 1, "takes 2.0 KiB; delete orders-0.1 when"},
		{engine.LastCopy, 0, 1, "records_set_aside set-aside/ has the last copy"},
	} {
		got := setAsideProblems([]engine.Copy{{Dir: "/d/set-aside/orders-0.1", State: x.state, Bytes: 2048, Since: now.Add(-x.age)}}, now)
		if len(got) != x.codes || !strings.Contains(fmt.Sprint(got), x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}

func TestOnlySmallUnconfirmedCopiesNeedNoOperator(t *testing.T) {
	small := engine.Copy{State: engine.UnconfirmedCopy, Bytes: 2048}
	for second, want := range map[engine.Copy]bool{
		small: true, {State: engine.UnconfirmedCopy, Bytes: noticeBytes}: false, {State: engine.KeptCopy}: false,
	} {
		if got := setAsideProblems([]engine.Copy{small, second}, time.Now()); len(got) != 1 || got[0].Notice != want {
			t.Errorf("with %+v: %+v", second, got)
		}
	}
}
