package meta

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestCapacityLimits(t *testing.T) {
	for _, c := range []struct {
		Capacity
		segments, replicas int
		limit              string
	}{
		{Capacity{}, math.MaxInt32, math.MaxInt32, "no limit"},
		{Capacity{Descriptors: 100}, 50, 48, "open-file limit of 100"},
		{Capacity{400, 1 << 30}, 240, 228, "open-file limit of 400"},
		{Capacity{20_000, 1 << 30}, 19_000, 18_050, "open-file limit of 20000"},
		{Capacity{65_536, 1 << 30}, 64_512, 38_362, "memory limit of 1024 MiB"},
		{Capacity{1<<30 - 1, 4 << 40}, 1<<30 - 1025, 157_132_949, "memory limit"},
	} {
		b := Broker{Features: map[string]Range{}}
		b.SetCapacity(c.Capacity)
		if b.Capacity() != c.Capacity {
			t.Errorf("%+v is registered as %+v", c.Capacity, b.Capacity())
		}
		if n, limit := c.Replicas(0); c.Segments() != c.segments || n != c.replicas || !strings.Contains(limit, c.limit) {
			t.Errorf("%+v: %d segments, and %d replicas by its %s", c.Capacity, c.Segments(), n, limit)
		}
	}
}

// Each kind of metadata that clients create is refused at some point, and fits again after a deletion.
func TestMetadataIsBounded(t *testing.T) {
	ctx, settings := t.Context(), map[string]string{"a": strings.Repeat("x", 1000)}
	rules := rulesOf(1000)
	for name, add := range map[string]func(s *Store, n int) error{
		"topics":  func(s *Store, n int) error { _, err := s.Topics().Create(ctx, fmt.Sprint(n), 1, nil); return err },
		"ACLs":    func(s *Store, n int) error { return s.CreateACLs(ctx, rules[n:n+1]) },
		"groups":  func(s *Store, n int) error { return s.SetGroup(ctx, fmt.Sprint(n), settings) },
		"brokers": func(s *Store, n int) error { return s.SetBroker(ctx, int32(n), settings) },
	} {
		s := open(t, &memJournal{})
		s.SetAdmission(Admission{Own: Capacity{MemoryBytes: 2 << 20}, Essential: func(topic string) bool { return topic == "essential" },
			OtherState: func() int64 { return 256 << 10 }, OnRefused: func(error) {}})
		spare, err := s.Topics().Create(ctx, "spare", 8, nil)
		n := 0
		for ; err == nil && n < len(rules); n++ {
			err = add(s, n)
		}
		if !errors.Is(err, ErrCapacity) || !strings.Contains(err.Error(), "(2 MiB)") || s.Image().Bytes() > 200<<10 {
			t.Fatalf("%s: %v after %d, with %d bytes", name, err, n, s.Image().Bytes())
		}
		if err := errors.Join(s.Topics().Delete(ctx, spare.ID), add(s, n-1)); err != nil {
			t.Errorf("%s after a deletion: %v", name, err)
		}
		if _, err := s.Topics().Create(ctx, "essential", 100, nil); err != nil {
			t.Errorf("%s: an essential topic: %v", name, err)
		}
	}
}

// When the space check refuses what clients add, they can still undo things.
func TestDeletionNeedsNoSpaceCheck(t *testing.T) {
	ctx, s, full := t.Context(), open(t, &memJournal{}), errors.New("full")
	topic, err := s.Topics().Create(ctx, "t", 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.SetSpaceCheck(func(int64) error { return full })
	settings := map[string]string{"a": "b"}
	_, created := s.Topics().Create(ctx, "u", 1, nil)
	for i, err := range []error{created, s.Topics().Change(ctx, topic.ID, settings), s.Topics().SetPartitions(ctx, topic.ID, 3),
		s.CreateACLs(ctx, rulesOf(1)), s.SetGroup(ctx, "g", settings), s.SetBroker(ctx, 1, settings)} {
		if !errors.Is(err, full) {
			t.Errorf("change %d: %v", i, err)
		}
	}
	err = errors.Join(s.Topics().SetPartitions(ctx, topic.ID, 1), s.Topics().Delete(ctx, topic.ID), s.Topics().Dropped(ctx, topic.ID))
	if err != nil {
		t.Error(err)
	}
}

func TestFloodOfTopicsLeavesRoom(t *testing.T) {
	for name, c := range map[string]struct {
		Capacity
		other int64
		alone int
	}{
		"descriptors":        {Capacity{Descriptors: 1000}, 0, 798 * 95 / 100},
		"memory":             {Capacity{MemoryBytes: 16 << 20}, 0, 500},
		"beside other state": {Capacity{MemoryBytes: 32 << 20}, 12 << 20, 200},
	} {
		t.Run(name, func(t *testing.T) {
			journal := new(memJournal)
			s, next := open(t, journal), 0
			admission := Admission{Own: c.Capacity, Essential: func(string) bool { return false },
				OtherState: func() int64 { return c.other }, OnRefused: func(error) {}}
			create := func(holder string, most int) (created []*Topic) {
				ctx := WithHolder(t.Context(), holder)
				for len(created) < most {
					next++
					name := fmt.Sprintf("%04d", next)
					validated := s.CheckPartitions(ctx, name, 1, nil)
					topic, err := s.Topics().Create(ctx, name, 1, nil)
					if (err == nil) != (validated == nil) {
						t.Fatalf("validation: %v, but creation: %v", validated, err)
					}
					if err != nil {
						break
					}
					created = append(created, topic)
				}
				return created
			}
			s.SetAdmission(admission)
			flood := create("ci", 1000)
			if len(flood) < c.alone || len(flood) == 1000 {
				t.Fatalf("a lone user gets %d topics", len(flood))
			}
			if err := s.Topics().SetPartitions(WithHolder(t.Context(), "ci"), flood[0].ID, 3); !errors.Is(err, ErrCapacity) {
				t.Errorf("more partitions: %v", err)
			}
			if err := s.Topics().Delete(t.Context(), flood[0].ID); err != nil || len(create("ci", 2)) != 1 {
				t.Errorf("a deleted topic does not make room for exactly one: %v", err)
			}
			for range 50 {
				if own := create("shop", 1); len(own) != 1 || s.Topics().Delete(t.Context(), own[0].ID) != nil {
					t.Fatal("another user's deleted topics count against it")
				}
			}
			s = open(t, journal)
			s.SetAdmission(admission)
			if n := len(create("ci", 1000)); n > 0 {
				t.Errorf("after a restart, the flood gets %d more topics", n)
			}
			if n := len(create("shop", 5)); n != 5 {
				t.Errorf("after a restart, another user gets %d topics", n)
			}
			if err := s.CreateACLs(t.Context(), rulesOf(1)); err != nil {
				t.Errorf("an ACL against the flood: %v", err)
			}
			if !slices.ContainsFunc(s.Image().records(), func(r record) bool { return r.node == claimsNode && len(r.settings) == 2 }) {
				t.Error("a snapshot lacks the claims")
			}
			for _, topic := range flood[1:] {
				if err := s.Topics().Delete(t.Context(), topic.ID); err != nil {
					t.Fatal(err)
				}
			}
			if len(create("ci", 1)) != 1 || s.Image().claimed != nil {
				t.Errorf("below the reserve, the claims are %v", s.Image().claimed)
			}
		})
	}
}
