package verify

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// leaderLog has offsets [start, 100) of leader epoch 3.
type leaderLog struct{ start batch.Offset }

func (l leaderLog) StartOffset() batch.Offset { return l.start }
func (leaderLog) FlushedEnd() batch.Offset    { return 100 }
func (leaderLog) EndOffset() batch.Offset     { return 100 }

func (leaderLog) EpochBefore(batch.Offset) batch.Epoch { return 3 }

func (leaderLog) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	if e < 3 {
		return e, 0, true
	}
	return 3, 100, true
}

// pair is the leader of a partition, broker 1, and broker 4, which has old copies of it.
type pair struct {
	t             *testing.T
	now           time.Time
	image         *meta.Image
	leader, asker *Core
	log           leaderLog
	harm          func(*Witness)
	reassigned    bool // the copies are those of a reassignment
}

func newPair(t *testing.T, at meta.Replicas) *pair {
	p := &pair{t: t, now: start, image: &meta.Image{}, leader: NewCore(1, 0, start), asker: NewCore(4, 0, start)}
	for id := range int32(4) {
		p.apply(meta.RegisterBroker(meta.Broker{ID: id + 1}))
	}
	p.apply(meta.NewTopic(meta.UUID{1}, "t", nil, meta.Placement{Replicas: at})...)
	return p
}

func (p *pair) apply(changes ...meta.Change) {
	i, err := p.image.With(p.image.Index()+1, changes...)
	if err != nil {
		p.t.Fatal(err)
	}
	p.image = i
	p.leader.Follow(p.now, i)
	p.asker.Follow(p.now, i)
}

// compare gives the comparison that the leader has due a result, and reports whether there was one.
func (p *pair) compare(r Result) bool {
	due, _ := p.leader.Claim(p.now, true)
	for _, run := range due {
		run.result = r
		p.leader.Finish(p.now, run, false)
	}
	return len(due) > 0
}

// ask returns the evidence for the last of some copies, a second later.
func (p *pair) ask(copies ...engine.Prefix) reconcile.Evidence {
	p.now = p.now.Add(time.Second)
	var pending []reconcile.PendingCopy
	for n, committed := range copies {
		pending = append(pending, reconcile.PendingCopy{Partition: decisions.Partition{Topic: meta.UUID{1}},
			Copy: engine.Copy{Dir: string(rune('a' + n)), Committed: committed, Replaced: !p.reassigned}})
	}
	for _, x := range p.asker.Inquiries(p.now, pending) {
		if x.Dir == pending[len(pending)-1].Dir {
			local := Witness{Role: &partition.Role{Self: 1, Leader: 1, Epoch: x.Request.Epoch}, Log: p.log}
			if p.harm != nil {
				p.harm(&local)
			}
			evidence, _, _ := p.asker.Answered(p.now, x, p.leader.Confirm(p.now, x.Request, local))
			return evidence
		}
	}
	return reconcile.NoEvidence
}

// V7
func TestEvidence(t *testing.T) {
	held, others := engine.Prefix{End: 100, Epoch: 3}, inSync(1, 2, 3)
	catchingUp, unclean := inSync(1, 2, 4), inSync(1, 2, 3)
	catchingUp.ISR, unclean.Epoch = ids(1, 2), 100_000
	for name, x := range map[string]struct {
		at     meta.Replicas
		start  batch.Offset
		copies []engine.Prefix
		result Result
		want   reconcile.Evidence
	}{
		"the leader has the records":        {others, 0, []engine.Prefix{held}, agreed, reconcile.Elsewhere},
		"its log is shorter":                {others, 0, []engine.Prefix{{End: 101, Epoch: 3}}, agreed, reconcile.Missing},
		"it has the unconfirmed ones too":   {others, 0, []engine.Prefix{{End: 90, Epoch: 3, Unconfirmed: 100, LastEpoch: 3}}, agreed, reconcile.Elsewhere},
		"it lacks an unconfirmed one":       {others, 0, []engine.Prefix{{End: 90, Epoch: 3, Unconfirmed: 101, LastEpoch: 3}}, agreed, reconcile.InDoubt},
		"they are of a later epoch":         {others, 0, []engine.Prefix{{End: 90, Epoch: 3, Unconfirmed: 95, LastEpoch: 4}}, agreed, reconcile.InDoubt},
		"the copy knew of no commit":        {others, 0, []engine.Prefix{{Unconfirmed: 100, LastEpoch: 3}}, agreed, reconcile.Elsewhere},
		"it has those of another epoch":     {others, 0, []engine.Prefix{{End: 50, Epoch: 4}}, agreed, reconcile.Missing},
		"retention has deleted them":        {others, 50, []engine.Prefix{{End: 50, Epoch: 2}}, agreed, reconcile.Elsewhere},
		"retention has deleted some":        {others, 49, []engine.Prefix{{End: 50, Epoch: 2}}, agreed, reconcile.Missing},
		"an unclean election voided them":   {unclean, 0, []engine.Prefix{{End: 101, Epoch: 3}}, agreed, reconcile.Missing},
		"the only replica has read them":    {inSync(1), 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1}}}, reconcile.Elsewhere},
		"most replicas are corrupt":         {others, 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1}}, Corrupt: ids(2, 3)}, reconcile.NoEvidence},
		"the replicas differ":               {others, 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1, 2}, {3}}}, reconcile.NoEvidence},
		"the new replica is in sync":        {inSync(1, 2, 4), 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1, 2, 4}}}, reconcile.Elsewhere},
		"it was not compared":               {inSync(1, 2, 4), 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1, 2}}}, reconcile.NoEvidence},
		"it is catching up":                 {catchingUp, 0, []engine.Prefix{held}, Result{Groups: [][]int32{{1, 2}}}, reconcile.NoEvidence},
		"a later copy does not wait for it": {catchingUp, 0, []engine.Prefix{held, held}, Result{Groups: [][]int32{{1, 2}}}, reconcile.Elsewhere},
	} {
		p := newPair(t, x.at)
		p.log.start = x.start
		if got := p.ask(x.copies...); got != reconcile.NoEvidence {
			t.Errorf("%s: evidence %d before a comparison", name, got)
		}
		p.compare(x.result)
		if got := p.ask(x.copies...); got != x.want {
			t.Errorf("%s: evidence %d, want %d", name, got, x.want)
		}
	}
}

// The comparison that completes a move also confirms the removed replica, but not for long, and not what the leader lacks.
func TestMoveIsReadOnce(t *testing.T) {
	for name, x := range map[string]struct {
		removed   int32
		delay     time.Duration
		committed engine.Prefix
		want      reconcile.Evidence
	}{
		"at once":                   {4, 0, engine.Prefix{End: 100, Epoch: 3}, reconcile.Elsewhere},
		"with more records":         {4, 0, engine.Prefix{End: 101, Epoch: 3}, reconcile.Missing},
		"after an outage":           {4, proofLifetime, engine.Prefix{End: 100, Epoch: 3}, reconcile.NoEvidence},
		"another replica has moved": {3, 0, engine.Prefix{End: 100, Epoch: 3}, reconcile.NoEvidence},
	} {
		moving, after := inSync(1, 2, x.removed), inSync(1, 2)
		moving.Removing, after.Epoch, after.PartitionEpoch = ids(x.removed), moving.Epoch+1, 1
		p := newPair(t, moving)
		if !p.compare(Result{Groups: [][]int32{moving.Brokers}}) {
			t.Fatal("the move is not compared")
		}
		p.apply(meta.Place(meta.UUID{1}, meta.Placement{Replicas: after})...)
		p.now = p.now.Add(x.delay)
		if got := p.ask(x.committed); got != x.want {
			t.Errorf("%s: evidence %d, want %d", name, got, x.want)
		}
	}
}

func TestOlderLeaderProvesNothing(t *testing.T) {
	p := newPair(t, inSync(1, 2, 4))
	pending := reconcile.PendingCopy{Partition: decisions.Partition{Topic: meta.UUID{1}}, Copy: engine.Copy{Committed: engine.Prefix{End: 1}}}
	x := p.asker.Inquiries(p.now, []reconcile.PendingCopy{pending})[0]
	if evidence, refusal, _ := p.asker.Answered(p.now, x, rpc.Confirmation{Confirmed: true}); evidence != reconcile.NoEvidence || refusal == "" {
		t.Errorf("evidence %d, refusal %q", evidence, refusal)
	}
}

// V6
func TestOutvotedOnceADay(t *testing.T) {
	at := inSync(1, 2, 4)
	p := newPair(t, at)
	for _, step := range []struct {
		after time.Duration
		want  Remedy
	}{{0, Replace}, {replacementInterval - time.Second, Hold}, {time.Second, Replace}} {
		p.now = p.now.Add(step.after)
		p.asker.Learn(rpc.Difference{Topic: meta.UUID{1}, Epoch: at.Epoch, Leader: 1, Majority: ids(1, 2)})
		due := p.asker.Remedies(p.now, func(*meta.Topic) int { return 2 })
		if len(due) != 1 || due[0].Remedy != step.want {
			t.Fatalf("%+v, want remedy %d", due, step.want)
		}
		if step.want == Replace {
			at.Epoch++
			for _, at.ISR = range [][]int32{ids(1, 2), ids(1, 2, 4)} {
				p.apply(meta.Place(meta.UUID{1}, meta.Placement{Replicas: at})...)
				p.asker.Left(p.now, due[0], p.image)
			}
		}
	}
}

// V7: the disk may have no room for the new replica until the old copy is gone.
func TestReassignedCopyDoesNotWaitForAReplicaThatReturns(t *testing.T) {
	at, held := inSync(1, 2, 4), engine.Prefix{End: 100, Epoch: 3}
	at.ISR = ids(1, 2)
	p := newPair(t, at)
	p.reassigned = true
	p.ask(held)
	p.compare(Result{Groups: [][]int32{{1, 2}}})
	if got := p.ask(held); got != reconcile.Elsewhere {
		t.Errorf("evidence %d", got)
	}
	if only := (Result{Groups: [][]int32{{4}}}); !only.Confirms(inSync(4), 4, true) || only.Confirms(inSync(4), 4, false) {
		t.Error("the only replica must confirm a reassigned copy, and not one that it replaces")
	}
}

// The leader's replica changes after a comparison that would confirm the copy.
func TestOnlyAnIntactLeaderConfirms(t *testing.T) {
	for name, harm := range map[string]func(*Witness){
		"is corrupt":        func(w *Witness) { w.Corrupt = true },
		"follows":           func(w *Witness) { w.Role.Leader = 2 },
		"has another epoch": func(w *Witness) { w.Role.Epoch++ },
		"is offline":        func(w *Witness) { *w = Witness{} },
	} {
		p, held := newPair(t, inSync(1, 2, 3)), engine.Prefix{End: 100, Epoch: 3}
		p.ask(held)
		p.compare(agreed)
		p.harm = harm
		if got := p.ask(held); got != reconcile.NoEvidence {
			t.Errorf("a replica that %s gives evidence %d", name, got)
		}
		p.harm = nil
		if got := p.ask(held); got != reconcile.Elsewhere {
			t.Errorf("once it no longer %s, it gives evidence %d", name, got)
		}
	}
}
