package sim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/proof/memlog"
)

// TestForgery has replicas with valid checksums and wrong contents.
func TestForgery(t *testing.T) { seeds(t, 8, &forgery) }

// forge changes a committed batch on one replica, and its checksums with it. Only one batch of a partition at a time is forged.
func (w *world) forge() {
	some := w.limits.partitionsWith(plainRecords)
	if len(some) == 0 || w.noKills || w.newest.ByID.Get(w.topic) == nil {
		return
	}
	t := w.oracles[decisions.Partition{Topic: w.topic, Index: some[w.rng.IntN(len(some))]}]
	l := t.log(w.nodes[w.rng.IntN(len(w.nodes))].id)
	if l == nil || len(l.entries) == 0 || w.anyLog(func(l *log) bool { return len(l.forged) > 0 }) {
		return
	}
	if e := l.entries[w.rng.IntN(len(l.entries))]; t.committed(e) && l.intact(e) && t.hasIntact(e, l) {
		w.tracef("a replica of partition %d has forged %+v", t.at.Index, e)
		l.forged = append(l.forged, e)
	}
}

// inheritForgery gives a batch that a follower has received the contents that it has on the leader.
func (r *replica) inheritForgery(e entry) {
	if r.role.Leader == meta.NoBroker {
		return
	}
	if from := r.p.w.oracles[r.at].log(r.role.Leader); from != nil && slices.Contains(from.forged, e) {
		r.log.forged = append(r.log.forged, e)
	}
}

// forgedFrom returns the forged batches that end above an offset.
func (l *log) forgedFrom(at batch.Offset) []entry {
	return slices.DeleteFunc(slices.Clone(l.forged), func(e entry) bool { return e.next <= at })
}

// startVerifier starts the shell around verify.Core. Comparisons in the background find nothing but forgeries.
func (p *process) startVerifier() {
	var interval time.Duration
	if p.w.limits.has(&forgery) {
		interval = 5 * time.Second
	}
	p.verifier, p.stepping = verify.NewCore(p.n.id, interval, p.monotonic()), map[*verify.Run]bool{}
	p.every(time.Second, func() {
		p.claimRuns()
		p.reportVerified()
		p.applyRemedies()
		p.inquire()
	})
}

// followImage passes the applied metadata to the verifier.
func (p *process) followImage() {
	if p.verifier.Follow(p.monotonic(), p.store.Image()) {
		p.claimRuns()
	}
}

func (p *process) claimRuns() {
	for _, awaited := range []bool{true, false} {
		due, _ := p.verifier.Claim(p.monotonic(), awaited)
		slices.SortFunc(due, func(a, b *verify.Run) int { return a.Leadership.Compare(b.Leadership.Partition) })
		for _, run := range due {
			if !p.stepping[run] {
				p.stepRun(run)
			}
		}
	}
}

// stepRun makes the next request of a run, or finishes it.
func (p *process) stepRun(run *verify.Run) {
	w, r := p.w, p.replicas[run.Leadership.Partition]
	if !p.verifier.Wants(run) || r == nil || r.role.Epoch != run.Leadership.Epoch || (!r.core.Settled() && r.role.HasMinISR()) {
		return
	}
	b := verify.Bounds{Start: r.log.start, Stable: r.stable(r.HighWatermark()), High: r.HighWatermark(), Settled: r.core.Settled(),
		Compact: r.compacted(), StepEnd: func(from batch.Offset) batch.Offset { return from + 200 }}
	request, more := run.Next(b, w.rng.Uint64())
	if !more {
		p.finishRun(run, r)
		return
	}
	p.stepping[run] = true
	answers := map[int32]verify.Answer{}
	for _, id := range request.Replicas {
		to := w.nodes[id-1].p
		w.request(p, to, func(respond func(any)) { to.digest(run.Leadership, request, w.now+time.Second, respond) }, func(result any) {
			a, ok := result.(verify.Answer)
			if !ok {
				a.Failure = "it does not respond"
			}
			answers[id] = a
			if len(answers) < len(request.Replicas) {
				return
			}
			delete(p.stepping, run)
			if failures := run.Observe(request, answers); failures > 0 {
				p.verifier.BackOff(p.monotonic(), run, failures)
			} else {
				p.stepRun(run)
			}
		})
	}
}

// stable returns the last stable offset. Only the keyed workload has transactions in its batches.
func (r *replica) stable(high batch.Offset) batch.Offset {
	if !r.compacted() {
		return high
	}
	return memlog.Stable(r.p.w.batches(r.log), high)
}

// digest answers a request once the replica has caught up with it, as engine.View does.
func (p *process) digest(term decisions.Leadership, request verify.Request, deadline time.Duration, respond func(any)) {
	w, r := p.w, p.replicas[term.Partition]
	if r == nil || r.role.Epoch != term.Epoch || r.ceiling() < request.High {
		if w.now < deadline {
			w.after(100*time.Millisecond, p, func() { p.digest(term, request, deadline, respond) })
		} else {
			respond(verify.Answer{Failure: "its replica is offline or behind"})
		}
		return
	}
	l, a := r.log, verify.Answer{Start: r.log.start}
	compacted := min(l.erased.Compacted, r.stable(r.HighWatermark()))
	if request.From < l.start || (request.HasTable() && compacted > request.To) {
		a.Failure = "the range is deleted or compacted"
		respond(a)
		return
	}
	inRange := l.read(request.From, request.To, 1<<30)
	for _, e := range inRange {
		l.verify(e)
	}
	if a.Corrupt = l.corrupt(); !a.Corrupt {
		l.cleanAt = w.now
		a.Digest, _ = memlog.Digest(w.batches(l), request.DigestRange, compacted) // its batches are valid
		for _, e := range l.forged {
			if slices.Contains(inRange, e) {
				a.Sum += e.value
			}
		}
	}
	respond(a)
}

func (p *process) finishRun(run *verify.Run, r *replica) {
	f, t := p.verifier.Finish(p.monotonic(), run, r.compacted()), p.w.oracles[r.at]
	p.w.tracef("broker %d has compared partition %d: %s %s", p.n.id, r.at.Index, f.Result, f.Detail)
	t.verified[run.Leadership.Epoch] = slices.Concat(t.verified[run.Leadership.Epoch], slices.Concat(run.Result().Groups...))
	if f.Verified {
		p.reportVerified()
	}
	if f.Difference == nil {
		return
	}
	if !p.w.limits.has(&forgery) {
		t.failf("V61: the replicas of partition %d differ: %s", r.at.Index, f.Detail)
	}
	for _, id := range f.Compared {
		p.callBroker(id, func(to *process) any {
			if to != p {
				to.verifier.Learn(*f.Difference)
			}
			return nil
		}, func(any) {})
	}
}

// reportVerified tells the controller which reassignments may complete.
func (p *process) reportVerified() {
	all := p.verifier.Verified()
	if len(all) == 0 {
		return
	}
	slices.SortFunc(all, func(a, b rpc.Verification) int { return a.Leadership().Compare(b.Leadership().Partition) })
	p.call(2*time.Second, func(to *process, respond func(error)) {
		for _, v := range all {
			to.reports.AddVerified(v.Leadership(), v.Brokers, to.monotonic())
		}
		respond(nil)
	}, func(error) {})
}

// checkVerified checks V60 for a partition's new state.
func (t *oracle) checkVerified(i *meta.Image, was, at meta.Replicas) {
	completed := len(was.Removing) > 0 && len(at.Removing) == 0 && !slices.Contains(at.Brokers, was.Removing[0]) &&
		!slices.Contains(was.Adding, was.Removing[0])
	if !completed {
		return
	}
	for _, b := range at.Brokers {
		if !slices.Contains(t.verified[was.Epoch], b) {
			t.w.failf("V60: %+v follows %+v, but broker %d has not verified partition %d", at, was, b, t.at.Index)
		}
	}
}

func (p *process) applyRemedies() {
	all := p.verifier.Remedies(p.monotonic(), p.w.policy().MinISR)
	slices.SortFunc(all, func(a, b verify.Outvoted) int { return cmp.Compare(a.Index, b.Index) })
	for _, x := range all {
		switch x.Remedy {
		case verify.Transfer:
			p.transferTo(x.Leadership, x.Majority[0], true)
		case verify.Replace:
			p.verdicts.Add(x.Partition, x.Verdict())
			p.ask(x.Leadership, decisions.Policy.LeaveISR)
		}
	}
}
