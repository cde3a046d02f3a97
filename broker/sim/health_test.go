package sim

import (
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

// healthShell is the state of a process's reports to the controller.
type healthShell struct {
	wasBad       bool
	reportedTerm uint64
}

// health returns what the broker reports about itself.
func (p *process) health() decisions.Report {
	r := decisions.Report{Stalled: p.stalled, Exhausted: p.n.full}
	if !p.w.limits.has(&corruption) {
		return r
	}
	r.Corrupt = map[decisions.Partition]bool{}
	for at, err := range p.offline {
		if x := p.replicas[at]; errors.Is(err, engine.ErrCorrupt) || (x != nil && x.log.corrupt()) {
			r.Corrupt[at] = true
		}
	}
	return r
}

// reportHealth reports while something is wrong, once afterwards, and once to each new controller, as
// lifecycle.Lifecycle.reportHealth does.
func (p *process) reportHealth() {
	r, term := p.health(), p.core.State().Term
	bad := r.Stalled || r.Exhausted || len(r.Corrupt) > 0
	if p.opened && (bad || p.wasBad || term != p.reportedTerm) {
		p.report(r)
	}
	p.wasBad, p.reportedTerm = bad, term
}

// reportFlushes reports how fast the disk is.
func (p *process) reportFlushes() {
	r := p.health()
	r.Flushes = &decisions.Flushes{Period: p.w.limits.session / 3, Latency: max(p.n.slow/2, time.Millisecond)}
	p.report(r)
}

func (p *process) report(r decisions.Report) {
	p.call(2*time.Second, func(to *process, respond func(error)) {
		to.reports.Add(to.store.Image(), p.n.id, r, to.monotonic())
		respond(nil)
	}, func(error) {})
}

// updateDemotions demotes a slow broker, and promotes one that has recovered.
func (p *process) updateDemotions() {
	verdict := func(i *meta.Image) decisions.Verdict { return p.reports.Demotions(p.w.policy(), i, p.monotonic()) }
	if v := verdict(p.store.Image()); !v.Demotes() && len(v.Promote) == 0 {
		return
	}
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		v := verdict(i)
		p.w.cover(outlierDemoted, v.Demotes())
		return v.Changes(i), nil
	})
}
