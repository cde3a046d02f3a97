package api

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Clients are not sent to a controller that is missing from the broker list, unless the list is empty.
func TestAdvertisedController(t *testing.T) {
	for name, c := range map[string]struct {
		controller, self int32
		listed           []node
		want             int32
	}{
		"listed":                     {1, 3, []node{{id: 1}, {id: 3}}, 1},
		"fenced":                     {1, 3, []node{{id: 2}, {id: 3}}, 3},
		"fenced, and is this broker": {1, 1, []node{{id: 2}, {id: 3}}, 2},
		"all are fenced":             {1, 3, nil, 1},
		"no controller":              {meta.NoBroker, 3, []node{{id: 3}}, meta.NoBroker},
	} {
		if got := advertisedController(c.controller, c.self, c.listed); got != c.want {
			t.Errorf("%s: broker %d, want %d", name, got, c.want)
		}
	}
}
