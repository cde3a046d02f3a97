package mirror

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fencedNote is what a switch says once it has fenced the source.
const fencedNote = "refuses producers now"

// beforeOpening returns options that call f between the verification and the opening of the topics.
func beforeOpening(f func()) admin.MirrorOptions {
	o := standbyOptions
	o.Report = func([]admin.MirrorCheck) { f() }
	return o
}

func TestOvertakenSwitchKeepsTheFence(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, overtake := range map[string]func(b, a *site){
		"by a failover": (*site).forceTakeOver,
		"by a switch": func(b, a *site) {
			_, err := b.SwitchMirror(b.ctx, a.Client, standbyOptions)
			b.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startMirroredSites(t, "t")
			ctx, cancel := context.WithCancel(b.ctx)
			defer cancel()
			_, err := b.SwitchMirror(ctx, a.Client, atNote(fencedNote, func() {
				overtake(b, a)
				cancel()
			}))
			a.wantFenced("t")
			wantError(t, err, "stays fenced")
			b.write("t", "new")
		})
	}
}

func TestSwitchOpensNothingAfterAnotherLiftedTheFence(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t")
	_, err := b.SwitchMirror(b.ctx, a.Client, beforeOpening(func() {
		ctx, cancel := context.WithCancel(b.ctx)
		defer cancel()
		_, err := b.SwitchMirror(ctx, a.Client, atNote(fencedNote, cancel))
		wantError(t, err, "nothing was switched")
		a.write("t", "late")
	}))
	b.wantFenced("t")
	wantError(t, err, "another switch")
	_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
	b.must(err)
	b.want("t", "old late")
}

// A switch that has lost the target cannot know whether a forced cutover has opened it.
func TestSwitchWithoutTheTargetKeepsTheFence(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t")
	var severed atomic.Bool
	to := b.intercepted(func(string) bool { return !severed.Load() })
	_, err := to.SwitchMirror(b.ctx, a.Client, atNote(fencedNote, func() {
		severed.Store(true)
		b.forceTakeOver(lost(t))
	}))
	a.wantFenced("t")
	b.write("t", "new")
	wantError(t, err, "mirror.enable=false")
}

// pausedAt runs a command until its client of a site is about to send a request that contains a text. resume lets it finish.
func (s *site) pausedAt(text string, command func(*admin.Client) error) (resume func() error) {
	paused, result := make(chan struct{}), make(chan error, 1)
	held, release := context.WithCancel(s.ctx)
	s.t.Cleanup(release)
	pause := sync.OnceFunc(func() { close(paused); <-held.Done() })
	c := s.intercepted(func(request string) bool {
		if strings.Contains(request, text) {
			pause()
		}
		return true
	})
	go func() { result <- command(c) }()
	select {
	case <-paused:
	case err := <-result:
		s.t.Fatalf("the command ended without a request with %q: %v", text, err)
	}
	return func() error { release(); return <-result }
}

// One of a forced cutover and a failing switch pauses before a step, while the other runs. Exactly one cluster ends up open.
func TestForcedCutoverBesideARollback(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	opens := setsMirrorEnable("false")
	for name, c := range map[string]struct {
		force, switchTarget, switchSource string
		waive                             []string
		refusal                           string
	}{
		"before the cutover's intent":  {force: `"opening"`, refusal: "another switch has failed"},
		"before the target opens":      {force: opens},
		"before the rollback's intent": {switchTarget: `"lifting"`},
		"before the source opens":      {switchSource: opens, waive: []string{"topic", "access"}, refusal: "--waive rollback"},
		"the rollback is waived":       {switchSource: opens, waive: []string{"rollback"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startMirroredSites(t, "t")
			unreachable := a.intercepted(func(string) bool { return false })
			force := func(to *admin.Client) error {
				_, err := to.Cutover(b.ctx, unreachable, admin.MirrorOptions{Force: true, Waive: c.waive})
				return err
			}
			fail := func(from, to *admin.Client) error {
				ctx, cancel := context.WithCancel(b.ctx)
				defer cancel()
				_, err := to.SwitchMirror(ctx, from, atNote(fencedNote, cancel))
				return err
			}
			var forced, switched error
			switch {
			case c.force != "":
				resume := b.pausedAt(c.force, force)
				switched, forced = fail(a.Client, b.Client), resume()
			case c.switchTarget != "":
				resume := b.pausedAt(c.switchTarget, func(to *admin.Client) error { return fail(a.Client, to) })
				forced, switched = force(b.Client), resume()
			default:
				resume := a.pausedAt(c.switchSource, func(from *admin.Client) error { return fail(from, b.Client) })
				forced, switched = force(b.Client), resume()
			}
			if c.refusal == "" {
				a.wantFenced("t")
				wantError(t, switched, "stays fenced")
			} else {
				b.wantFenced("t")
				a.write("t", "new")
				wantError(t, forced, c.refusal)
				// Neither command leaves anything that blocks a later one.
				wantError(t, fail(a.Client, b.Client), "nothing was switched")
				forced = force(b.Client)
			}
			b.must(forced)
			b.write("t", "new")
		})
	}
}

// The opening of an earlier switch does not keep a later one from lifting its fence.
func TestRollbackAfterARoundTrip(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t")
	for range 2 {
		_, err := b.SwitchMirror(b.ctx, a.Client, standbyOptions)
		b.must(err)
		a, b = b, a
	}
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	_, err := b.SwitchMirror(ctx, a.Client, atNote(fencedNote, cancel))
	wantError(t, err, "nothing was switched")
	a.write("t", "new")
}

func TestSwitchOpensNoUnfencedTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t")
	_, err := b.SwitchMirror(b.ctx, a.Client, atNote(fencedNote, func() { a.create(nil, "new") }))
	wantError(t, err, "topic new is not fenced")
	a.write("t", "late")
	_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
	b.must(err)
	b.want("t", "old late")
}

func TestCutoverNoticesNewLogs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "grown", "recreated")
	_, err := b.Cutover(b.ctx, a.Client, beforeOpening(func() {
		_, err := a.adm.UpdatePartitions(a.ctx, 2, "grown")
		a.must(err)
		producer := a.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		a.must(producer.ProduceSync(a.ctx, &kgo.Record{Topic: "grown", Partition: 1}).FirstErr())
		a.delete("recreated")
		a.create(nil, "recreated")
		a.write("recreated", "new")
	}))
	wantError(t, err, "grown-1 from offset 0, recreated-0 from offset 0")
	_, err = b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{Topics: []string{"grown"}})
	wantError(t, err, "partition 1 of the source has records")
}
