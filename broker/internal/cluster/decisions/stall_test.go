package decisions

import "testing"

func TestStall(t *testing.T) {
	for _, x := range []struct {
		name            string
		fenced, stalled []int32 // beside broker 1
		want            bool
	}{
		{"all others are up", nil, nil, true},
		{"another broker is down", []int32{4}, nil, true},
		{"another replica is down", []int32{2}, nil, true},
		{"it is the first of two stalled brokers", nil, []int32{4}, true},
		{"it is the second", []int32{4}, []int32{4}, false},
		{"it is one of the last two", []int32{2, 4}, nil, false},
		{"no other broker is up", []int32{2, 3, 4}, nil, false},
	} {
		c := newCluster(t, 4)
		c.fence(x.fenced...)
		c.report(Condition{Report: Report{Stalled: true}}, append(x.stalled, 1)...)
		c.do(c.policy.Stall(c.image, 1, c.image.Registered[1].Epoch))
		if fenced := c.image.Registered[1].Fenced; fenced != x.want || (c.at().Leader != 1) != x.want {
			t.Errorf("%s: fenced %t, %s", x.name, fenced, c.describe())
		}
	}
}
