package compact

import "testing"

func TestQueue(t *testing.T) {
	var q Queue[string]
	next := func(lanes int, want string, wantExpress bool) {
		t.Helper()
		if got, express, ok := q.Next(lanes); got != want || express != wantExpress || ok != (want != "") {
			t.Fatalf("%q, express %v, %v; want %q, express %v", got, express, ok, want, wantExpress)
		}
	}
	q.Add("large", Large)
	q.Add("larger", Large)
	q.Add("small", Small)
	q.Add("offsets", Urgent)
	q.Add("small", Small) // once only
	next(1, "large", false)
	next(1, "offsets", true)
	next(1, "", false)
	q.Done(true)
	next(1, "small", true)
	q.Done(true)
	next(1, "", false) // the express lane stays free
	q.Add("offsets", Urgent)
	next(2, "larger", false) // it came first
	q.Done(false)
	if q.Running() != 1 {
		t.Errorf("%d rounds are running", q.Running())
	}
	next(2, "offsets", false)
	next(2, "", false)
}
