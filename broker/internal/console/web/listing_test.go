package web

import (
	"context"
	"net/http"
	"slices"
	"testing"
)

func TestListingsHoldTheirMemoryWhileTheyLoad(t *testing.T) {
	held, full := 0, error(nil)
	c := &console{Options: Options{ReserveListing: func(context.Context) (func(), error) {
		if full != nil {
			return nil, full
		}
		held++
		return func() { held-- }, nil
	}}}
	run := func(template string) (any, error) {
		return c.budgeted(route{template: template, handle: func(*request) (any, error) { return held, nil }}).handle(new(request))
	}
	for _, template := range listings {
		if !slices.ContainsFunc(routes, func(rt route) bool { return rt.template == template }) {
			t.Errorf("no route has the template %s", template)
		}
		if during, err := run(template); during != 1 || held != 0 || err != nil {
			t.Errorf("%s holds %v, and then %d: %v", template, during, held, err)
		}
	}
	full = context.DeadlineExceeded
	if _, err := run("groups"); statusOf(err) != http.StatusServiceUnavailable {
		t.Errorf("a listing without memory: %v", err)
	}
	if _, err := run("records"); err != nil {
		t.Errorf("another page: %v", err)
	}
}
