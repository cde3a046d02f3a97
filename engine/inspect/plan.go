package inspect

import (
	"cmp"
	"context"
	"path"

	"github.com/streambus/streambus/engine/internal/recovery"
)

// survey returns what the next start does with a data directory. The rules of recovery exist only there, and this
// package adds what a start does not read. The plan is nil if a running engine removed a file meanwhile.
func (r *run) survey(dir string) (*recovery.Plan, error) {
	p, err := recovery.Survey(context.Background(), recovery.Options{FS: r.d, Dir: dir, Live: r.o.Online})
	if isMissing(err) {
		return nil, nil
	}
	return p, err
}

// planRows prints a plan, if the options ask for it.
func (r *run) planRows(p *recovery.Plan) error {
	if p == nil || !r.o.Plan {
		return nil
	}
	for _, s := range p.Steps() {
		err := r.sink.Row(Row{Kind: "plan", Fields: []Field{
			{"path", s.Path}, {"case", s.Case}, {"verdict", string(s.Verdict)}, {"what", Phrase(s.What)},
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

// verdict reports a log that the next start takes offline, or cannot vouch for.
func (r *run) verdict(dir string, l *recovery.LogPlan) error {
	if l.Err != nil {
		return r.corrupt(at(cmp.Or(l.File, path.Join(dir, l.State.Name)), 0, 0), "the next start takes the log offline: %v", l.Err)
	}
	for _, u := range l.Unverified {
		err := r.report(u.Damaged, at(segmentPath(path.Join(dir, l.Dir), u.Segment), 0, 0),
			"%v; compare it with a backup or a replica before the next start seals it again", u)
		if err != nil {
			return err
		}
	}
	if doubt := l.Doubt(); doubt != "" {
		return r.report(l.Damaged(), at(path.Join(dir, l.Dir), 0, 0), "%s", doubt)
	}
	return nil
}

// refusal runs check, which reads the checkpoint or the commit log. If the next start refuses and check has not found
// the corrupt bytes, it reports the reason.
func (r *run) refusal(dir string, p *recovery.Plan, check func(*run) error) error {
	watching, seen := *r, &watched{Sink: r.sink}
	watching.sink = seen
	if err := check(&watching); err != nil || seen.corrupt || p == nil || p.Refusal == nil {
		return err
	}
	return r.corrupt(at(dir, 0, 0), "the broker does not start: %v", p.Refusal)
}

// logIn returns the plan for the log whose files are in the directory of that name, or nil.
func logIn(p *recovery.Plan, id uint64, name string) *recovery.LogPlan {
	if p == nil {
		return nil
	}
	if l := p.Log(id); l != nil && l.Dir == name {
		return l
	}
	return nil
}
