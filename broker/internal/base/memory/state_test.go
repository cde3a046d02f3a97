package memory

import (
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

func newState() *State { return &State{Limit: 1_000_000, Logger: slog.New(slog.DiscardHandler)} }

// flood charges a holder until fits refuses, and returns the charge.
func flood(s *State, fits func(Kind, string, int64) bool, k Kind, holder string) (c Charge) {
	for fits(k, holder, 1000) {
		s.Set(k, &c, holder, c.Bytes+1000)
	}
	return c
}

func TestAnyKindMayTakeTheWholeBudget(t *testing.T) {
	for k := range numKinds {
		s := newState()
		c := flood(s, s.Fits, k, "alone")
		if c.Bytes != s.Limit || s.Problems() != nil {
			t.Errorf("%s: %d bytes, and the problems %v before a refusal", kinds[k].name, c.Bytes, s.Problems())
		}
		err := s.Refuse(Members, io.EOF, "alone")
		p := s.Problems()
		if len(p) != 1 || !strings.Contains(p[0].Message, kinds[k].remedy) || !strings.Contains(err.Error(), kinds[k].name) {
			t.Errorf("%s: %v, %v", kinds[k].name, err, p)
		}
		s.Set(k, &c, "alone", s.Limit/2)
		if p := s.Problems(); p != nil {
			t.Errorf("the problem outlasts its cause: %v", p)
		}
	}
}

func TestFloodOfEveryKindLeavesRoomForOthers(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		s, order := newState(), r.Perm(int(numKinds))
		for _, k := range order {
			flood(s, s.FitsExisting, Kind(k), "careless")
		}
		for k := range numKinds {
			if !s.Fits(k, "careful", s.Limit/100) || s.Used() > s.Limit/4*5 {
				t.Fatalf("floods of %v take %d bytes, and leave no room for %s", order, s.Used(), kinds[k].name)
			}
		}
	}
}

// Topics have no holder, so a user that floods them too counts as two.
func TestFloodOfTopicsAndGroupsLeavesRoomForOthers(t *testing.T) {
	s := newState()
	s.Measure(Metadata, func() int64 { return s.Limit })
	flood(s, s.FitsExisting, Groups, "careless")
	flood(s, s.FitsExisting, Members, "careless")
	for k := Groups; k < numKinds; k++ {
		if !s.Fits(k, "careful", s.Limit/100) || s.Fits(k, "careless", 1000) {
			t.Errorf("%s: the careful user is refused, or the careless one admitted", kinds[k].name)
		}
	}
	for n := range 100 {
		flood(s, s.Fits, Groups, strconv.Itoa(n))
	}
	if s.Used() > s.Limit/8*11 {
		t.Errorf("many users take %d bytes", s.Used())
	}
}

// Even after a failover has loaded too many old groups, their user's clients can start.
func TestLastingStateLeavesRoomForRunningClients(t *testing.T) {
	s := newState()
	s.Set(Groups, new(Charge), "alone", 2*s.Limit)
	if c := flood(s, s.Fits, Members, "alone"); c.Bytes < s.Limit/12 || s.Fits(Groups, "alone", 1) {
		t.Errorf("members get %d bytes, or groups are still admitted", c.Bytes)
	}
}

func TestRequestsGiveWayToState(t *testing.T) {
	for _, limit := range []int64{256 << 20, 1 << 30, 24 << 30} {
		p := Divide(limit, Sizes{Requests: 512 << 20, Cache: 256 << 20, LargeCache: 64 << 20, Replication: 128 << 20, ColdReads: 128 << 20})
		state := StateBytes(limit) / 4 * 5
		if full := p.Holding(state); full.Heap < state || full.Requests < min(p.Requests, limit/8) || p.Holding(limit/32) != p {
			t.Errorf("%d bytes of state: %+v", state, full)
		}
	}
	if p := Divide(math.MaxInt64, Sizes{Requests: 1 << 20}); p.Holding(1<<40) != p {
		t.Error("an unlimited plan changes")
	}
}

// After reclaiming its excess, a broker has room for its part of a stopped one's transactional IDs, and no more than needed.
func TestExcessLeavesRoomForAFailover(t *testing.T) {
	for brokers := 2; brokers < 10; brokers++ {
		s := &State{Limit: 100_000}
		s.Set(Groups, new(Charge), "app", 80_000)
		if excess := s.ExcessAfterFailover(brokers); excess != 0 {
			t.Errorf("%d brokers without IDs have an excess of %d", brokers, excess)
		}
		s = &State{Limit: 100_000}
		s.Set(Groups, new(Charge), "app", 10_000)
		s.Set(TransactionalIDs, new(Charge), "sink", 75_000)
		kept := 75_000 - s.ExcessAfterFailover(brokers)
		if after := 10_000 + kept + kept/int64(brokers-1); after > 87_500 || after < 80_000 || s.Excess() != 0 {
			t.Errorf("one of %d brokers stops, and another has %d bytes", brokers, after)
		}
	}
}
