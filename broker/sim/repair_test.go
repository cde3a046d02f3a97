package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/recovery/repair"
	"github.com/streambus/streambus/engine"
)

// runRepair is one iteration of the shell around repair.Core.
func (p *process) runRepair() {
	var damaged []repair.Damaged
	t := p.topics[p.w.topic]
	for n := 0; t != nil && n < t.Partitions; n++ {
		d := repair.Damaged{Partition: decisions.Partition{Topic: t.ID, Index: int32(n)}, At: t.Replicas.At(n)}
		d.Offline = errors.Is(p.offline[d.Partition], engine.ErrCorrupt)
		if r := p.replicas[d.Partition]; r != nil && r.log.corrupt() {
			d.HighWatermark = r.HighWatermark()
			d.Uncommitted = slices.ContainsFunc(r.log.quarantined, func(e entry) bool { return e.next > d.HighWatermark })
		} else if !d.Offline {
			continue
		}
		d.CanLeaveISR = p.w.policy().CanLeaveISR(p.store.Image(), p.n.id, decisions.Leadership{Partition: d.Partition, Epoch: d.At.Epoch})
		damaged = append(damaged, d)
	}
	for _, a := range p.repair.Step(p.monotonic(), damaged) {
		p.w.tracef("broker %d repairs partition %d: %s, broker %d", p.n.id, a.Index, actionNames[a.Kind], a.Broker)
		p.carryOut(a, t.Replicas.At(int(a.Index)))
	}
}

var actionNames = map[repair.Kind]string{repair.Patch: "patch", repair.Inspect: "inspect", repair.Transfer: "transfer",
	repair.ReportOffline: "report offline", repair.LeaveISR: "leave the ISR", repair.Replace: "replace"}

func (p *process) carryOut(a repair.Action, at meta.Replicas) {
	switch a.Kind {
	case repair.Patch:
		p.patch(a.Partition, at.Brokers)
	case repair.Inspect:
		p.inspect(a)
	case repair.ReportOffline:
		p.ask(a.Leadership, decisions.Policy.ReportOffline)
	case repair.Replace:
		if p.n.full { // topics.Manager.Condemn refuses
			return
		}
		p.verdicts.Add(a.Partition, a.Verdict())
		fallthrough
	case repair.LeaveISR:
		p.ask(a.Leadership, decisions.Policy.LeaveISR)
	case repair.Transfer:
		p.w.cover(corruptLeader, true)
		p.transferTo(a.Leadership, a.Broker, a.Drain)
	}
}

// rule is one of the ways in which a broker gives up partitions.
type rule func(decisions.Policy, *meta.Image, int32, int64, []decisions.Leadership) ([]meta.Change, error)

// ask has the controller apply a rule to one of this broker's replicas.
func (p *process) ask(term decisions.Leadership, apply rule) {
	if b := p.registered(p.store.Image()); b != nil && !p.w.noKills { // noKills: a disk was just lost
		p.submit(5*time.Second, func(i *meta.Image) ([]meta.Change, error) {
			return apply(p.w.policy(), i, p.n.id, b.Epoch, []decisions.Leadership{term})
		}, func(error) {})
	}
}

// transferTo models lifecycle.Lifecycle.TransferTo.
func (p *process) transferTo(term decisions.Leadership, broker int32, drain bool) {
	transfer := func(err error) {
		if err == nil {
			p.ask(term, func(r decisions.Policy, i *meta.Image, id int32, epoch int64, all []decisions.Leadership) ([]meta.Change, error) {
				return r.ResignTo(i, id, epoch, all, broker)
			})
		}
	}
	if drain {
		p.prepareTransfer(term, transfer)
		return
	}
	t := p.w.oracles[term.Partition]
	t.undrained = append(t.undrained, term.Epoch)
	transfer(nil)
}

// callBroker calls another broker, unless the metadata has fenced it. done receives an error if that fails.
func (p *process) callBroker(id int32, handle func(to *process) any, done func(any)) {
	to := p.w.nodes[id-1].p
	if b := p.store.Image().Registered[id]; b == nil || b.Fenced {
		to = nil
	}
	p.w.request(p, to, func(respond func(any)) { respond(handle(to)) }, done)
}

// patch asks the other replicas in turn for the quarantined batches, as engine.Log.Repair does.
func (p *process) patch(at decisions.Partition, sources []int32) {
	r := p.replicas[at]
	switch {
	case r == nil:
		p.repair.Patched(p.monotonic(), at, false, false)
	case !r.log.corrupt() || len(sources) == 0:
		p.repair.Patched(p.monotonic(), at, !r.log.corrupt(), r.log.corrupt())
	case sources[0] == p.n.id:
		p.patch(at, sources[1:])
	default:
		wanted := slices.Clone(r.log.quarantined)
		p.callBroker(sources[0], func(to *process) any {
			if source := to.replicas[at]; source != nil {
				return slices.DeleteFunc(wanted, func(e entry) bool { return !source.log.holds(e) || !source.log.verify(e) || !source.log.intact(e) })
			}
			return nil
		}, func(result any) {
			if intact, _ := result.([]entry); len(intact) > 0 && !r.log.unpatchable && !r.removed {
				p.w.cover(patched, true)
				r.log.patch(intact)
			}
			p.patch(at, sources[1:])
		})
	}
}

// inspect asks another broker about its replica, as repair.Server answers.
func (p *process) inspect(a repair.Action) {
	p.callBroker(a.Broker, func(to *process) any {
		r := to.replicas[a.Partition]
		if r == nil || r.log.corrupt() {
			return repair.Report{}
		}
		if a.Verify {
			p.w.cover(leaderUnfit, len(r.log.latent) > 0)
			r.log.scrub()
			if !r.log.corrupt() {
				r.log.cleanAt = p.w.now
			}
		}
		return repair.Report{Intact: !r.log.corrupt(), Verified: a.Verify, End: r.log.flushed}
	}, func(result any) {
		report, _ := result.(repair.Report)
		p.repair.Inspected(p.monotonic(), a, report)
	})
}
