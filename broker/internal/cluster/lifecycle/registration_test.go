package lifecycle

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/wire"
)

// TestDuplicateID: a broker whose disk was replaced while there was no controller waits until the new controller has
// expired its old incarnation.
func TestDuplicateID(t *testing.T) {
	t.Parallel()
	twice := &transport.RemoteError{Code: wire.CodeDuplicateBrokerRegistration}
	var r duplicateID
	now := time.Now()
	for _, at := range []struct {
		after time.Duration
		err   error
		stays bool
	}{
		{0, peers.ErrNoController, false},
		{time.Hour, twice, false}, // a controller's first response
		{time.Second, twice, false},
		{time.Second, peers.ErrNoController, false},
		{time.Hour, twice, false}, // another controller's
		{3 * time.Second, twice, true},
		{0, nil, false},
	} {
		if now = now.Add(at.after); r.persists(at.err, now, time.Second) != at.stays {
			t.Errorf("%v after %v: not %v", at.err, at.after, at.stays)
		}
	}
}
