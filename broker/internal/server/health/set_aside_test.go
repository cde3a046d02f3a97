package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/enginectl"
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

func TestOnlySmallUnconfirmedCopiesNeedNoOperator(t *testing.T) {
	small := enginectl.Copy{State: enginectl.UnconfirmedCopy, Bytes: 2048}
	for second, want := range map[enginectl.Copy]bool{
		small: true, {State: enginectl.UnconfirmedCopy, Bytes: noticeBytes}: false, {State: enginectl.KeptCopy}: false,
	} {
		if got := setAsideProblems([]enginectl.Copy{small, second}, time.Now()); len(got) != 1 || got[0].Notice != want {
			t.Errorf("with %+v: %+v", second, got)
		}
	}
}
