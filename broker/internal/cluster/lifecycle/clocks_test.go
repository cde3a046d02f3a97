package lifecycle

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestClockLead(t *testing.T) {
	skews := clockSkews{2: time.Minute, 3: -4 * time.Second, 4: -time.Hour}
	for want, registered := range map[time.Duration]map[int32]*meta.Broker{
		0:               {1: {}, 2: {}},
		4 * time.Second: {1: {}, 2: {}, 3: {Fenced: true}},
	} {
		if got := skews.lead(registered); got != want {
			t.Errorf("among %d brokers: got %v, want %v", len(registered), got, want)
		}
	}
}
