package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// controllerShell is the shell around decisions.Sessions, Schedule and Policy, and a part of a process.
type controllerShell struct {
	pilotShell
	sessions *decisions.Sessions
	reports  *decisions.Reports
	schedule decisions.Schedule
	exited   map[int32]int64 // the broker epochs of processes that it has seen exit

	decisions    []metadataWrite
	deciding     func(error) // the callback of the decision in progress, or nil
	commands     int         // pending steps that the controller itself started
	transferring bool
	electing     bool          // a survey or an election is in progress
	electedAt    *meta.Image   // the image of the last one
	retryAt      time.Duration // when to repeat it
}

func newControllerShell(w *world, self int32) controllerShell {
	c := controllerShell{sessions: decisions.NewSessions(self, w.limits.session), exited: map[int32]int64{},
		reports:  decisions.NewReports(w.limits.session, w.time()),
		schedule: decisions.Schedule{Rebalance: 5 * time.Second, Factor: func(*meta.Topic) int { return 0 }}}
	if w.limits.has(&adminOperations) {
		c.schedule.Factor = replicationFactor
	}
	if w.limits.eagerVoters {
		c.sessions.DeadAfter = w.limits.session / 2
	}
	return c
}

// runController is one iteration of the controller's loop.
func (p *process) runController() {
	p.schedule.Tick()
	if !p.core.State().Leads {
		p.schedule.Standby(p.monotonic())
		p.reports.Standby(p.monotonic())
		return
	}
	if p.commands > 0 {
		return
	}
	p.commands++
	p.fenceOutage(func(err error) {
		p.commands--
		if err != nil || !p.core.State().Leads {
			return
		}
		p.expireSessions()
		if p.w.limits.has(&demotions) {
			p.updateDemotions()
		}
		p.updateVoters()
		policy := p.policy()
		tasks, _ := p.schedule.Scan(policy, p.store.Image())
		for _, task := range tasks {
			p.command(func(i *meta.Image) ([]meta.Change, error) { return task.Decide(p.w.policy(), i), nil })
		}
		p.startTransfers(policy)
	})
}

func (p *process) expireSessions() {
	i := p.store.Image()
	exited := func(id int32) bool { return p.exited[id] == i.Registered[id].Epoch }
	for _, id := range p.sessions.Expired(i, p.core.State().Term, exited, p.monotonic()) {
		silence := p.sessions.Silence(id, p.monotonic())
		p.w.tracef("controller %d fences broker %d", p.n.id, id)
		p.commands++
		led := false
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			r := p.w.policy()
			r.Trace = func(t decisions.Transition) { led = led || t.Old.Leader == id }
			return r.Fence(i, id), nil
		}, func(err error) {
			p.commands--
			if err != nil {
				return
			}
			p.sessions.Fenced(i.Registered[id], silence, p.monotonic())
			if led {
				p.w.cover(leaderDamped, p.reports.LostLeadership(i.Registered[id], p.monotonic()) > 0)
			}
		}})
	}
}

func (p *process) updateVoters() {
	e := p.sessions.VoterSet(p.store.Image(), p.core.Members(), p.self, transport.MemberOf, p.monotonic())
	if len(e.Progress) > 0 && len(e.Brokers) > 0 {
		voters := e.Voters()
		p.core.Change(voters, e.Learners(voters))
		p.work()
	}
}

func (p *process) startTransfers(policy decisions.Policy) {
	if p.transferring {
		return
	}
	i := p.store.Image()
	if due, _ := p.schedule.Transfers(policy, i, false, p.monotonic()); len(due) > 0 {
		p.transferring = true
		p.w.after(500*time.Millisecond, p, func() { p.transferring = false })
		p.electPreferred(i, due)
	}
}

// fenceOutage fences the brokers that stopped together with this one, and then calls done.
func (p *process) fenceOutage(done func(error)) {
	w, before := p.w, p.store.Image()
	if !decisions.AfterOutage(before, p.n.id, p.incarnation) {
		done(nil)
		return
	}
	var stopped []int32
	delay := w.between(0, 3*time.Millisecond)
	for _, n := range w.nodes {
		b := before.Registered[n.id]
		switch {
		case b == nil || b.Fenced:
		case !w.connected(p.n, n) || n.p != nil && n.p.paused > w.now+w.limits.session: // the greeting times out
			stopped, delay = append(stopped, n.id), w.limits.session
		case n.p == nil || n.p.incarnation != b.Incarnation:
			stopped = append(stopped, n.id)
		}
	}
	w.after(delay, p, func() {
		w.tracef("controller %d finds that brokers %v stopped together", p.n.id, stopped)
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) { return w.policy().FenceOutage(before, i, stopped), nil }, done})
	})
}

// handleRegister handles a broker's registration.
func (p *process) handleRegister(b meta.Broker, respond func(error)) {
	p.fenceOutage(func(err error) {
		if err != nil {
			respond(err)
			return
		}
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			return p.w.policy().Register(i, b, p.sessions.Is(b.ID, p.monotonic()))
		}, func(err error) {
			if err == nil {
				p.sessions.Contact(b.ID, false, true, p.monotonic())
			}
			respond(err)
		}})
	})
}

// handleReady handles a broker's request to be unfenced.
func (p *process) handleReady(id int32, epoch int64, respond func(error)) {
	i := p.store.Image()
	var leaderless map[int32][]decisions.Leadership
	if b := i.Registered[id]; b != nil && b.Fenced {
		leaderless = p.w.policy().Leaderless(i, id)
	}
	p.survey(i, leaderless, func(s decisions.Survey) {
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			r := p.w.surveyed(s)
			if p.sessions.Holds(r, i, id, epoch, p.monotonic()) {
				return nil, nil
			}
			return r.Ready(i, id, epoch)
		}, respond})
	})
}

// handleObjections handles a follower's refusals to truncate committed records.
func (p *process) handleObjections(id int32, epoch int64, all []decisions.Objection, respond func(error)) {
	i := p.store.Image()
	p.survey(i, decisions.Disputed(i, all), func(s decisions.Survey) {
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			changes, conflicts, err := p.w.surveyed(s).Depose(i, id, epoch, all)
			p.reports.AddConflicts(id, conflicts, p.monotonic())
			p.w.cover(deposed, len(changes) > 0)
			return changes, err
		}, respond})
	})
}

// runElections elects leaders for the partitions without a live ISR.
func (p *process) runElections() {
	w, i := p.w, p.store.Image()
	if p.electing || !p.core.State().Leads || i == p.electedAt && w.now < p.retryAt {
		return
	}
	p.electedAt, p.retryAt = i, w.now+time.Second
	leaderless := w.policy().Leaderless(i, meta.NoBroker)
	if len(leaderless) == 0 {
		p.sessions.AllElected()
		return
	}
	p.electing = true
	p.survey(i, leaderless, func(s decisions.Survey) {
		if len(s.Awaited) > 0 {
			p.retryAt = w.now
		}
		blocked := func(_ string, partition int32, obstacle string) {
			w.tracef("partition %d stays offline: %s", partition, obstacle)
			w.cover(electionWaits, true)
			w.cover(crashedWaits, strings.Contains(obstacle, "has crashed"))
		}
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			r := w.surveyed(s)
			r.Blocked = blocked
			return r.Reconcile(i), nil
		}, func(error) { p.electing = false }})
	})
}

// surveyed is policy with the answers to a survey.
func (w *world) surveyed(s decisions.Survey) decisions.Policy {
	r := w.policy()
	r.Survey = s
	return r
}

// survey asks the running brokers about their replicas, and calls done with the answers.
func (p *process) survey(i *meta.Image, partitions map[int32][]decisions.Leadership, done func(decisions.Survey)) {
	w, answers, open := p.w, decisions.Survey{}, 1
	answered := map[decisions.Leadership][]int32{}
	finish := func() {
		open--
		if open == 0 {
			w.noteAnswers(i, answered)
			done(answers)
		}
	}
	asked := slices.DeleteFunc(slices.Sorted(maps.Keys(partitions)), func(id int32) bool { return !p.sessions.Asks(i, id, p.monotonic()) })
	w.noteSurvey(i, partitions, asked)
	for _, id := range asked {
		open++
		w.request(p, w.nodes[id-1].p, func(respond func(any)) {
			w.nodes[id-1].p.describeLogs(i.Index(), partitions[id], w.now+200*time.Millisecond, respond)
		}, func(result any) {
			logs, _ := result.(map[decisions.Leadership]decisions.Log)
			w.tracef("controller %d surveys broker %d: %s", p.n.id, id, formatLogs(w, logs))
			p.sessions.Answered(&answers, i.Registered[id], partitions[id], logs, p.monotonic())
			for term, l := range logs {
				if !l.Offline {
					answered[term] = append(answered[term], id)
				}
			}
			finish()
		})
	}
	finish()
}

// describeLogs answers a survey once the replicas have their roles of a metadata index, or at the deadline.
func (p *process) describeLogs(index uint64, all []decisions.Leadership, deadline time.Duration, respond func(any)) {
	if (p.applied == nil || p.applied.Index() < index) && p.w.now < deadline {
		p.w.after(20*time.Millisecond, p, func() { p.describeLogs(index, all, deadline, respond) })
		return
	}
	logs := map[decisions.Leadership]decisions.Log{}
	for _, at := range all {
		switch r := p.replicas[at.Partition]; {
		case r != nil && r.role.Epoch == at.Epoch:
			logs[at] = reconcile.Describe(&r.role, r.log, r.HighWatermark(), r.logState())
		case errors.Is(p.offline[at.Partition], engine.ErrCorrupt):
			logs[at] = decisions.Log{Offline: true}
		}
	}
	respond(logs)
}

// formatLogs formats the answer to a survey for the trace.
func formatLogs(w *world, logs map[decisions.Leadership]decisions.Log) (s string) {
	if !w.tracing {
		return ""
	}
	for _, at := range slices.SortedFunc(maps.Keys(logs), func(a, b decisions.Leadership) int { return a.Compare(b.Partition) }) {
		s += fmt.Sprintf("partition %d %+v ", at.Index, logs[at])
	}
	return s
}
