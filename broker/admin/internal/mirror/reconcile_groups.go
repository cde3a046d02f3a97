package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// commitsAtOnce bounds the groups that are committed concurrently.
const commitsAtOnce = 32

// groupChange is what one round changes for a group.
type groupChange struct {
	*group
	commits []routedCommit
	deletes []route
	before  []entry // claims that must be durable before the change
	after   []entry // claims once it has succeeded
}

// syncGroups makes the committed offsets converge.
func (m *mirror) syncGroups(ctx context.Context, s *snapshot, final bool) error {
	m.report("group", m.source.checkSeesAllGroups(ctx)) // every time, because an operator can revoke the permission
	began, complete := time.Now(), true
	groups, err := m.observeGroups(ctx, s)
	if err != nil {
		return err
	}
	m.progress.publishGroups(groups)
	targets := map[string]*side{}
	for _, t := range s.with(actionFollow) {
		targets[t.name] = t.target
	}
	var changes []groupChange
	var entries []entry
	var notes []string
	for _, g := range groups {
		accepted := waived(Check{Kind: "group", Name: g.name}, m.Waivers)
		if g.err != nil {
			m.reportAbout("group", g.name, g.err)
			complete = complete && denied(g.err) && accepted
			continue
		}
		complete = complete && (accepted || compareFrozen(g) == nil)
		if g.deleted {
			entries = append(entries, entry{key: movedKey(s.sourceCluster, g.name)})
		} else if g.hasMoved() && !g.moved {
			entries = append(entries, entry{movedKey(s.sourceCluster, g.name), true})
			evidence := "has committed offsets"
			if g.targetMembers {
				evidence = "has members"
			}
			notes = append(notes, fmt.Sprintf("group %s %s here, on the %s: it has moved, and is never rewound",
				g.name, evidence, m.target.Name))
		}
		c := planGroup(g, targets, s.sourceCluster, m.writer, final)
		entries = append(entries, c.before...)
		if len(c.commits)+len(c.deletes)+len(g.settings) > 0 {
			changes = append(changes, c)
		}
	}
	if err := m.confirmSources(ctx, s, changes); err != nil {
		return err
	}
	if err := m.store.write(ctx, entries); err != nil {
		return err
	}
	for _, text := range notes {
		m.progress.note(text)
	}

	failures := make([]error, len(changes))
	slots := make(chan struct{}, commitsAtOnce)
	var wg sync.WaitGroup
	for i, c := range changes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			failures[i] = errors.Join(m.target.setGroupSettings(ctx, c.name, c.settings),
				m.target.changeOffsets(ctx, c.name, c.share, c.commits, c.deletes))
		})
	}
	wg.Wait()
	entries = nil
	for i, c := range changes {
		m.reportAbout("group", c.name, failures[i])
		if failures[i] == nil {
			entries = append(entries, c.after...)
		}
	}
	if at := s.offsetsCurrency(groups, began, final); complete && errors.Join(failures...) == nil && at.After(m.offsetsCaughtUp) {
		m.offsetsCaughtUp = at
	}
	return m.store.write(ctx, entries)
}

// planGroup turns the actions for a group's positions into requests and claims.
func planGroup(g *group, targets map[string]*side, sourceCluster, writer string, final bool) groupChange {
	c, moved := groupChange{group: g}, g.hasMoved()
	for rest := g.positions; len(rest) > 0; {
		topic := rest[0].topic
		n := slices.IndexFunc(rest, func(p position) bool { return p.topic != topic })
		if n < 0 {
			n = len(rest)
		}
		target := targets[topic]
		before, after, changed := map[int32][]int64{}, map[int32][]int64{}, false
		for _, p := range g.unavailable { // without its claim, the mirror's offset would later look like a consumer's
			if p.topic == topic && len(p.claimed) > 0 {
				before[p.index], after[p.index] = p.claimed, p.claimed
			}
		}
		for _, p := range rest[:n] {
			own := slices.Clone(p.claimed) // a consumer's offset leaves the claim as it is
			if p.target != noCommit && !p.foreign() && (!moved || p.claims(p.target.offset)) {
				own = []int64{p.target.offset}
			}
			slices.Sort(own)
			own = slices.Compact(own)
			before[p.index], after[p.index] = own, own
			switch planOffset(p, moved, g.targetMembers, final) {
			case offsetClaim:
			case offsetCommit:
				want := p.next(final)
				c.commits = append(c.commits, routedCommit{target.logs[p.index].route, want})
				before[p.index], after[p.index] = append(slices.Clip(own), want.offset), []int64{want.offset}
			case offsetDelete:
				c.deletes = append(c.deletes, target.logs[p.index].route)
				delete(after, p.index)
			default:
				continue
			}
			changed = true
		}
		rest = rest[n:]
		if !changed {
			continue
		}
		key := offsetsKey(sourceCluster, g.name, topic)
		c.before = append(c.before, entry{key, claim{Writer: writer, TargetID: target.id.String(), Offsets: before}})
		if len(after) == 0 {
			c.after = append(c.after, entry{key: key})
		} else {
			c.after = append(c.after, entry{key, claim{Writer: writer, TargetID: target.id.String(), Offsets: after}})
		}
	}
	return c
}
