package api

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/meta"
)

// TestStandIn: clients are never sent to a controller whose address they are not told, if there is anybody else.
func TestStandIn(t *testing.T) {
	for name, c := range map[string]struct {
		controller, self int32
		told             []node
		want             int32
	}{
		"the controller is there": {1, 3, []node{{id: 1}, {id: 3}}, 1},
		"it is fenced":            {1, 3, []node{{id: 2}, {id: 3}}, 3},
		"and it is asked itself":  {1, 1, []node{{id: 2}, {id: 3}}, 2},
		"all are fenced":          {1, 3, nil, 1},
		"there is none":           {meta.NoBroker, 3, []node{{id: 3}}, meta.NoBroker},
	} {
		if got := advertisedController(c.controller, c.self, c.told); got != c.want {
			t.Errorf("%s: broker %d, not %d", name, got, c.want)
		}
	}
}
