package mirror

import (
	"context"
	"testing"

	"github.com/streambus/streambus/broker/admin"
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

func TestSwitchOpensNoUnfencedTopic(t *testing.T) {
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
}
