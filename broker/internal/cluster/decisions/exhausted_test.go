package decisions

import (
	"errors"
	"slices"
	"testing"
)

// TestExhaustedBrokers has a partition on brokers 1, 2 and 3, led by 1, and lets the controller act until nothing is due.
func TestExhaustedBrokers(t *testing.T) {
	c := newCluster(t, 4)
	step := func(what string, leader int32, full ...int32) {
		t.Helper()
		c.report(exhausted, full...)
		due := func() bool {
			return len(slices.Concat(c.policy.AwaitingTransfer(c.image, 1), c.policy.Unwritable(c.image, 1),
				c.policy.Imbalanced(c.image, 1))) > 0
		}
		if due() {
			c.do(c.policy.Elect(c.image, c.image.Topics.Get("a"), 0, false))
		}
		if c.at().Leader != leader || due() {
			t.Fatalf("%s: %+v, another election is due: %t; want leader %d", what, c.at(), due(), leader)
		}
	}
	step("all are full", 1, 1, 2, 3)
	step("the next replica is full, too", 3, 1, 2)
	step("a healthy leader stays", 3, 1)
	if _, err := c.policy.Elect(c.image, c.image.Topics.Get("a"), 0, false); !errors.Is(err, ErrNoPreferred) {
		t.Errorf("preferred election of a full broker: %v", err)
	}
	step("all are full again", 3, 1, 2, 3)
	step("the preferred leader has space", 1)

	c.report(exhausted, 2)
	c.fence(1)
	step("failover avoids a full broker", 3, 2)
	c.fence(3)
	step("unless no other is in sync", 2, 2)

	c.ready(1)
	c.ready(3)
	c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{4, 3}))
	if err := c.propose(1, 2, 3, 4); err != nil {
		t.Fatal(err)
	}
	step("a reassignment completes although its first replica is full", 3, 4)
}
