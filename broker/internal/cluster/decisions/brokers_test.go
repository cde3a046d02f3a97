package decisions

import (
	"errors"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestOldReleaseIsRefused(t *testing.T) {
	c := newCluster(t, 3)
	old := registration(3, 9, 0)
	delete(old.Features, "streambus.retry.checks")
	_, err := c.policy.Register(c.image, old, false)
	if !errors.Is(err, meta.ErrOldRelease) || !strings.Contains(err.Error(), "upgrade the cluster to 0.9 first") {
		t.Errorf("its registration returns %v", err)
	}

	// A controller of an earlier release has registered it.
	old.Fenced = true
	c.fence(3)
	c.do([]meta.Change{meta.RegisterBroker(old)}, nil)
	if _, err := c.policy.Ready(c.image, 3, c.image.Registered[3].Epoch); !errors.Is(err, meta.ErrOldRelease) {
		t.Errorf("its request to be unfenced returns %v", err)
	}

	c.register(3, 10)
	c.ready(3)
	if c.image.Registered[3].Fenced {
		t.Error("it stays fenced after its upgrade")
	}
}
