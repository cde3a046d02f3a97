package web

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// loadRow is the load of one user on all brokers. Anonymous clients have a row for each client ID, since only that can
// have a quota of its own.
type loadRow struct {
	Principal             string
	Requests, Disconnects float64 // per second
	CPU                   float64 // in percent of one core, like request_percentage
	ClientID, Host        string  // of its busiest client
	busiest               float64
}

// rankUsers sums the load by user, the most CPU time first.
func rankUsers(all []observe.Load) (rows []loadRow) {
	index := map[[2]string]int{}
	for _, l := range all {
		key := [2]string{l.Principal}
		if l.Principal == "User:ANONYMOUS" {
			key[1] = l.ClientID
		}
		if _, ok := index[key]; !ok {
			index[key], rows = len(rows), append(rows, loadRow{Principal: l.Principal})
		}
		x, seconds := &rows[index[key]], max(l.Period.Seconds(), 1)
		cpu := 100 * l.Work.Seconds() / seconds
		x.Requests, x.Disconnects, x.CPU = x.Requests+float64(l.Requests)/seconds, x.Disconnects+float64(l.Disconnects)/seconds, x.CPU+cpu
		if cpu >= x.busiest {
			x.busiest, x.ClientID, x.Host = cpu, l.ClientID, l.Host
		}
	}
	slices.SortFunc(rows, func(a, b loadRow) int {
		return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ClientID, b.ClientID))
	})
	return rows
}

func loadPage(r *request) (any, error) {
	clients, err := r.clients()
	if err != nil {
		return nil, err
	}
	text := func(x loadRow) string { return x.Principal + " " + x.ClientID + " " + x.Host }
	return tableOf(r, rankUsers(clients.Load), text, orders[loadRow]{
		"principal":   func(a, b loadRow) int { return cmp.Compare(a.Principal, b.Principal) },
		"cpu":         func(a, b loadRow) int { return cmp.Compare(a.CPU, b.CPU) },
		"requests":    func(a, b loadRow) int { return cmp.Compare(a.Requests, b.Requests) },
		"disconnects": func(a, b loadRow) int { return cmp.Compare(a.Disconnects, b.Disconnects) },
	}), nil
}
