package group

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"pgregory.net/rapid"
)

// model drives a group with random events and checks G1 to G4. It learns about members only from responses.
type model struct {
	g          *Group
	now        time.Time
	tickets    Ticket
	saved      *record.ClassicValue // the latest record
	requested  map[Ticket]Event     // requests without a response
	ids        []string             // every member ID ever issued
	generation Generation
	leaders    map[Generation]map[string]bool   // members that were named leader; static ones by instance ID
	formed     map[Generation]map[string]bool   // members that received the generation
	sent       map[Generation]map[string]string // the leader's assignments
}

func newModel(delay time.Duration) *model {
	return &model{
		g: New(Limits{InitialDelay: delay, MaxSize: 5}), now: time.Unix(0, 0), requested: map[Ticket]Event{},
		leaders: map[Generation]map[string]bool{}, formed: map[Generation]map[string]bool{}, sent: map[Generation]map[string]string{},
	}
}

func put[V any](m map[Generation]map[string]V, g Generation, k string, v V) {
	if m[g] == nil {
		m[g] = map[string]V{}
	}
	m[g][k] = v
}

func (m *model) step(t *rapid.T, e Event) {
	for _, f := range m.g.Step(m.now, e) {
		if s, save := f.Result.(Save); save && f.Ticket == 0 {
			m.saved = s.Value
			continue
		}
		requested, ok := m.requested[f.Ticket]
		if !ok {
			t.Fatalf("G4: response to ticket %d, which is not pending", f.Ticket)
		}
		delete(m.requested, f.Ticket)
		switch a := f.Result.(type) {
		case JoinResult:
			m.joined(t, a)
		case SyncResult:
			m.synced(t, requested.(Sync), a)
		}
	}
	if m.g.rebalance.generation < m.generation {
		t.Fatalf("G2: generation went from %d to %d", m.generation, m.g.rebalance.generation)
	}
	m.generation = m.g.rebalance.generation
	m.checkParked(t)
	m.checkRestore(t)
}

// checkRestore restores the saved record, as after a crash, and expects the current generation with its members or an
// earlier one (G8).
func (m *model) checkRestore(t *rapid.T) {
	if m.saved == nil {
		if m.g.State() == Stable {
			t.Fatal("G8: stable, and never saved")
		}
		return
	}
	b, err := record.Append(nil, m.saved)
	read := new(record.ClassicValue)
	if err := errors.Join(err, record.Decode(b, read)); err != nil {
		t.Fatal(err)
	}
	again := Restore(m.g.limits, m.now, read)
	if again.rebalance.generation > m.g.rebalance.generation || (len(again.members.byID) == 0) != (again.State() == Empty) {
		t.Fatalf("G8: generation %d with %d members in state %v after a restart, %d before", again.rebalance.generation,
			len(again.members.byID), again.State(), m.g.rebalance.generation)
	}
	if m.g.State() != Stable {
		return
	}
	want, got := m.g.rebalance.value(), again.rebalance.value()
	if !reflect.DeepEqual(want, got) && !cmp.Equal(want, got, cmpopts.EquateEmpty()) { // the first is many times faster
		t.Fatalf("G8: %s", cmp.Diff(want, got))
	}
	for _, mem := range again.members.order {
		fx := again.Step(m.now, Heartbeat{1, mem.Identity, again.rebalance.generation})
		if err := fx[0].Result.(ErrResult).Err; err != nil {
			t.Fatalf("G8: %q's next heartbeat after a restart: %v", mem.Member, err)
		}
	}
}

func (m *model) joined(t *rapid.T, a JoinResult) {
	if a.Member != "" && !slices.Contains(m.ids, a.Member) {
		m.ids = append(m.ids, a.Member)
	}
	if a.Err != nil {
		return
	}
	ident := a.Member
	if mem := m.g.members.byID[a.Member]; mem != nil && mem.Instance != "" {
		ident = "static " + mem.Instance
	}
	put(m.formed, a.Generation, a.Member, true)
	if a.Leader == a.Member {
		put(m.leaders, a.Generation, ident, true)
		if len(m.leaders[a.Generation]) > 1 {
			t.Fatalf("G1: generation %d has leaders %v", a.Generation, m.leaders[a.Generation])
		}
	}
}

func (m *model) synced(t *rapid.T, e Sync, a SyncResult) {
	if a.Err != nil {
		return
	}
	if !m.formed[e.Generation][e.Identity.Member] {
		t.Fatalf("G3: %q got an assignment in generation %d without having joined it", e.Identity.Member, e.Generation)
	}
	mem := m.g.members.byID[e.Identity.Member]
	static := mem != nil && mem.Instance != "" // the assignment may be for its previous member ID
	if !static && string(a.Assignment) != m.sent[e.Generation][e.Identity.Member] {
		t.Fatalf("G3: %q was assigned %q, the leader sent %q", e.Identity.Member, a.Assignment, m.sent[e.Generation][e.Identity.Member])
	}
}

// checkParked checks the other half of G4: every ticket without a response is parked with a member.
func (m *model) checkParked(t *rapid.T) {
	held := map[Ticket]bool{}
	for id, mem := range m.g.members.byID {
		held[mem.join], held[mem.sync] = true, true
		if id != mem.Member || mem.Instance != "" && m.g.members.static[mem.Instance] != mem {
			t.Fatalf("member %q is filed under %q, instance %q under %+v", mem.Member, id, mem.Instance, m.g.members.static[mem.Instance])
		}
	}
	for ticket, e := range m.requested {
		if !held[ticket] {
			t.Fatalf("G4: ticket %d (%T) has no response and is not parked; state %v", ticket, e, m.g.State())
		}
	}
	if (len(m.g.members.byID) == 0) != (m.g.State() == Empty || m.g.State() == Dead) && m.g.State() != PreparingRebalance {
		t.Fatalf("%d members in state %v", len(m.g.members.byID), m.g.State())
	}
	if len(m.g.members.byID) > 0 && m.g.members.byID[m.g.members.leader] == nil {
		t.Fatalf("leader %q is not a member", m.g.members.leader)
	}
}

func (m *model) send(t *rapid.T, make func(Ticket) Event) {
	m.tickets++
	e := make(m.tickets)
	m.requested[m.tickets] = e
	m.step(t, e)
}

func (m *model) ident(t *rapid.T) Identity {
	ids := append([]string{""}, m.ids...)
	return Identity{rapid.SampledFrom(ids).Draw(t, "id"), rapid.SampledFrom([]string{"", "", "s1", "s2"}).Draw(t, "instance")}
}

func (m *model) gen(t *rapid.T) Generation {
	return max(m.generation-Generation(rapid.IntRange(0, 4).Draw(t, "behind")/4), NoGeneration)
}

// syncEvent returns a SyncGroup. Only the leader's has assignments, each tagged with its generation.
func (m *model) syncEvent(t *rapid.T, ticket Ticket) Event {
	e := Sync{Ticket: ticket, Identity: m.ident(t), Generation: m.gen(t), Assignments: map[string][]byte{}}
	if e.Identity.Member != m.g.members.leader || m.g.State() != CompletingRebalance || e.Generation != m.generation {
		return e
	}
	if _, err := m.g.members.lookup(e.Identity); err != nil {
		return e
	}
	for id := range m.g.members.byID {
		e.Assignments[id] = fmt.Appendf(nil, "%d/%d/%s", e.Generation, ticket, id)
		put(m.sent, e.Generation, id, string(e.Assignments[id]))
	}
	return e
}

func TestGroupInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(time.Duration(rapid.IntRange(0, 1).Draw(t, "delay")) * time.Second)
		t.Repeat(map[string]func(*rapid.T){
			"join": func(t *rapid.T) {
				ident := m.ident(t)
				protocols := rapid.SampledFrom([][]Protocol{ranged, ranged, {{"range", nil}, {"sticky", nil}},
					{{"odd", nil}}}).Draw(t, "protocols")
				known, skip := rapid.Bool().Draw(t, "required"), rapid.Bool().Draw(t, "skip")
				m.send(t, func(ticket Ticket) Event {
					return Join{Ticket: ticket, Identity: ident, NewID: fmt.Sprint("m", ticket),
						ProtocolType: "consumer", Protocols: protocols,
						SessionTimeout: 10 * time.Second, RebalanceTimeout: 30 * time.Second, RequireKnownID: known, CanSkip: skip}
				})
			},
			"sync": func(t *rapid.T) { m.send(t, func(ticket Ticket) Event { return m.syncEvent(t, ticket) }) },
			"beat": func(t *rapid.T) {
				m.send(t, func(ticket Ticket) Event { return Heartbeat{ticket, m.ident(t), m.gen(t)} })
			},
			"commit": func(t *rapid.T) {
				m.send(t, func(ticket Ticket) Event { return Commit{ticket, m.ident(t), m.gen(t), false} })
			},
			"leave": func(t *rapid.T) {
				m.send(t, func(ticket Ticket) Event { return Leave{Ticket: ticket, Members: []Identity{m.ident(t)}} })
			},
			"time": func(t *rapid.T) {
				m.now = m.now.Add(time.Duration(rapid.IntRange(1, 20000).Draw(t, "ms")) * time.Millisecond)
				m.step(t, Tick{})
			},
			"settle": func(t *rapid.T) { m.settle(t) },
		})
	})
}

// settle advances time until no deadline is left. By then every ticket must have a response and the group must be
// empty.
func (m *model) settle(t *rapid.T) {
	for range 1000 {
		at, ok := m.g.Deadline()
		if !ok {
			break
		}
		if at.After(m.now) {
			m.now = at
		}
		m.step(t, Tick{})
	}
	if len(m.requested) != 0 || m.g.State() != Empty || len(m.g.members.pending) != 0 {
		t.Fatalf("after all timeouts: %d tickets, %d ids, state %v", len(m.requested), len(m.g.members.pending), m.g.State())
	}
}

// TestGroupConverges checks that well-behaved clients all reach one generation with an assignment.
func TestGroupConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(time.Second)
		n := rapid.IntRange(1, 5).Draw(t, "members")
		clients := make([]string, n)
		for round := range 40 {
			for i := range clients {
				m.client(t, &clients[i], rapid.IntRange(0, 3).Draw(t, "mood"), round > 20)
			}
			m.now = m.now.Add(time.Second)
			m.step(t, Tick{})
		}
		if m.g.State() != Stable || len(m.g.members.byID) != n {
			t.Fatalf("state %v with %d of %d members", m.g.State(), len(m.g.members.byID), n)
		}
		for id, mem := range m.g.members.byID {
			if !mem.synced || string(mem.assignment) != m.sent[m.generation][id] {
				t.Fatalf("%q: synced %t, assigned %q", id, mem.synced, mem.assignment)
			}
		}
	})
}

// client performs a consumer's next action. Unless active is set, it sometimes idles.
func (m *model) client(t *rapid.T, id *string, action int, active bool) {
	if action == 0 && !active {
		return
	}
	mem := m.g.members.byID[*id]
	join := func(id string) {
		m.send(t, func(ticket Ticket) Event {
			return Join{Ticket: ticket, Identity: Identity{id, ""}, NewID: fmt.Sprint("m", ticket),
				ProtocolType: "consumer", Protocols: ranged,
				SessionTimeout: 10 * time.Second, RebalanceTimeout: 30 * time.Second, RequireKnownID: true}
		})
	}
	switch {
	case mem == nil:
		join("")
		*id = m.ids[len(m.ids)-1]
		join(*id)
	case mem.join != 0 || mem.sync != 0:
	case m.g.State() == PreparingRebalance:
		join(*id)
	case !mem.synced:
		m.send(t, func(ticket Ticket) Event {
			all := map[string][]byte{}
			for other := range m.g.members.byID {
				all[other] = fmt.Appendf(nil, "%d/%s", m.generation, other)
				if *id == m.g.members.leader && m.g.State() == CompletingRebalance {
					put(m.sent, m.generation, other, string(all[other]))
				}
			}
			return Sync{Ticket: ticket, Identity: Identity{*id, ""}, Generation: m.generation, Assignments: all}
		})
	default:
		m.send(t, func(ticket Ticket) Event { return Heartbeat{ticket, Identity{*id, ""}, m.generation} })
	}
}

func TestUnknownMemberInEmptyGroup(t *testing.T) {
	g := New(Limits{})
	for _, e := range []Event{Heartbeat{1, Identity{"x", ""}, 0}, Commit{1, Identity{"x", ""}, 0, false}} {
		fx := g.Step(time.Unix(0, 0), e)
		if len(fx) != 1 || !errors.Is(fx[0].Result.(ErrResult).Err, ErrUnknownMember) {
			t.Errorf("%T in an empty group: %+v", e, fx)
		}
	}
}
