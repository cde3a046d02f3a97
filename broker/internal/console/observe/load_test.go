package observe

import (
	"fmt"
	"testing"
	"time"
)

// Load covers open and closed connections for two periods, and a user with many client IDs loses none of it.
func TestLoad(t *testing.T) {
	var s Connections
	start, c := time.Unix(1, 0), new(Conn)
	s.SampleLoad(start)
	c.Peer.Store(&Peer{Principal: "open"})
	s.Add(c, start)
	c.Requests.Add(7)
	for i := range 3 * maxLoadRows {
		s.AddLoad(&Peer{Principal: "many", ClientID: fmt.Sprint(i)}, Load{Requests: 1})
	}
	for periods, want := range []string{"map[many:3000 open:7]", "map[many:3000 open:7]", "map[]"} {
		requests, all := map[string]int64{}, s.Load(start.Add(time.Duration(periods)*loadPeriod))
		for _, l := range all {
			requests[l.Principal] += l.Requests
			if l.Period != max(time.Duration(periods)*loadPeriod, time.Second) {
				t.Fatalf("after %d periods a row covers %v", periods, l.Period)
			}
		}
		if fmt.Sprint(requests) != want || len(all) > maxLoadRows+2 {
			t.Errorf("after %d periods: %v in %d rows", periods, requests, len(all))
		}
	}
}
