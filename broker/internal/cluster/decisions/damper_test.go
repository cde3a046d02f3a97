package decisions

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestDamper(t *testing.T) {
	d, b, now := Damper{Session: time.Second}, &meta.Broker{ID: 1, Epoch: 5}, time.Unix(1e9, 0)
	for n, want := range []time.Duration{0, 2, 4, 8, 16, 20, 20} {
		now = now.Add(30 * time.Second)
		if count, hold := d.Expired(b, now); count != n+1 || hold != want*time.Second {
			t.Errorf("expiry %d: count %d, hold %v, want %d s", n+1, count, hold, want)
		}
	}
	d.Silent(b, now.Add(15*time.Second))
	if got := d.Hold(b, now.Add(20*time.Second)); got != 15*time.Second {
		t.Errorf("5 s after the last silence the hold is %v, want 15 s", got)
	}
	if got := d.Hold(&meta.Broker{ID: 1, Epoch: 6}, now); got != 0 {
		t.Errorf("a restarted broker is held for %v", got)
	}
	if _, hold := d.Expired(b, now.Add(time.Hour)); hold != 0 {
		t.Errorf("after a quiet hour the hold is %v", hold)
	}
}

// TestNeeds checks when a flapping broker is unfenced despite its hold.
func TestNeeds(t *testing.T) {
	c := newCluster(t, 4)
	c.fence(3, 4)
	if c.policy.Needs(c.image, 3) {
		t.Error("broker 3 is needed although the partition has its min ISR")
	}
	c.fence(2)
	if !c.policy.Needs(c.image, 3) || c.policy.Needs(c.image, 4) {
		t.Error("below min ISR, broker 3 is needed, and broker 4, which has no replica, is not")
	}
}

// TestSessionCoversReconnecting: an outage just short of the session timeout, plus the time to reconnect, fences no
// broker.
func TestSessionCoversReconnecting(t *testing.T) {
	a, start := Alive{Session: 3 * time.Second}, time.Unix(1e9, 0)
	a.Heard(2, start)
	if !a.Is(2, start.Add(3300*time.Millisecond)) || a.Is(2, start.Add(3400*time.Millisecond)) {
		t.Error("the session does not end 0.4 s after its timeout")
	}
}
