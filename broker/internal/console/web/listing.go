package web

import (
	"net/http"
	"slices"
)

// listings are the templates whose handlers load all partitions, groups or ACLs, although they show one page of them.
var listings = []string{"overview", "broker", "topics", "topic_groups", "topic_access", "groups", "acls", "users", "quotas", "check"}

// budgeted makes the handler of a listing wait for its memory.
func (c *console) budgeted(rt route) route {
	if c.ReserveListing == nil || !slices.Contains(listings, rt.template) {
		return rt
	}
	handle := rt.handle
	rt.handle = func(r *request) (any, error) {
		release, err := c.ReserveListing(r.ctx)
		if err != nil {
			r.status = http.StatusServiceUnavailable
			return nil, statusError{r.status, "Other requests are listing this cluster, and the broker's memory limit allows no more. Try again in a moment."}
		}
		defer release()
		return handle(r)
	}
	return rt
}
