package audit

import (
	"fmt"
	"testing"
	"time"
)

func TestAuthenticationIsLoggedOnceAnHour(t *testing.T) {
	var e logins
	now := time.Now()
	for i, x := range []struct {
		principal, address string
		after              time.Duration
		want               bool
	}{
		{"User:a", "1.1.1.1", 0, true}, {"User:a", "1.1.1.1", time.Minute, false}, {"User:a", "1.1.1.2", time.Minute, true},
		{"User:b", "1.1.1.1", time.Minute, true}, {"User:a", "1.1.1.1", time.Hour, true}, {"User:a", "1.1.1.1", time.Hour, false},
	} {
		if got := e.first(x.principal, x.address, now.Add(x.after)); got != x.want {
			t.Errorf("%d: %+v: %t", i, x, got)
		}
	}
	for i := range 3 * maxTracked {
		e.first(fmt.Sprint(i), "", now.Add(time.Hour))
		if len(e.seen) > maxTracked {
			t.Fatalf("%d entries are tracked", len(e.seen))
		}
	}
}

func TestLoginsAreCounted(t *testing.T) {
	l := New(nil, false)
	for range 2 {
		l.Authenticated(Actor{Principal: "User:a", Mechanism: "PLAIN", Address: "1.1.1.1", Listener: "CLIENTS"})
	}
	l.AuthFailed("CLIENTS", "PLAIN")
	got := l.Logins()
	if in, out := got[Login{Listener: "CLIENTS", Mechanism: "PLAIN"}], got[Login{"CLIENTS", "PLAIN", true}]; in != 2 ||
		out != 1 || len(got) != 2 {
		t.Errorf("%v", got)
	}
}
