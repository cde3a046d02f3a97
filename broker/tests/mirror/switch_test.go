package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A producer runs through each of three switches, beside a mirror. The registry moves without a gap.
func TestSwitchUnderLoad(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	primary, standby := harness.Start(t, harness.MemDir(t), harness.AnyWeb), harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	a, b := newSite(t, primary.Endpoint), newSite(t, standby.Endpoint)
	a.create(nil, "t")
	var acknowledged []string
	for n := range 3 {
		name := fmt.Sprint("S", n)
		primary.Registry().Want("POST /subjects/"+name+"/versions", harness.AvroBody(name), 0, fmt.Sprintf(`"id":%d,`, n+1))
		a.commit("g", "t", int64(len(acknowledged)))
		_, stop := b.follow(a)
		producer, refused := a.client(), make(chan error, 1)
		go func() {
			for {
				value := fmt.Sprint(len(acknowledged))
				if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
					refused <- err
					return
				}
				acknowledged = append(acknowledged, value)
			}
		}()
		done, err := b.SwitchMirror(b.ctx, a.Client, standbyOptions)
		b.must(err)
		if err := <-refused; !errors.Is(err, kerr.PolicyViolation) || len(done) != 2 || b.offset("g", "t") != a.offset("g", "t") {
			t.Fatalf("switched %v, the producer got %v, and the group is at %d", done, err, b.offset("g", "t"))
		}
		b.want("t", strings.Join(acknowledged, " "))
		stop()
		a, b, primary, standby = b, a, standby, primary
	}
	t.Log(len(acknowledged), "records")
}

func TestSwitchWaitsForClients(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t")
	member := a.client(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	member.PollRecords(a.ctx, 1)
	_, err := b.SwitchMirror(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	b.must(err)
	_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
	wantError(t, err, "that is to follow: active")
	member.Close()

	end := a.begin("p", "t", "committed")
	_, err = b.SwitchMirror(b.ctx, a.Client, atNote("transactions end", func() { end(kgo.TryCommit) }))
	b.must(err)
	b.want("t", "old committed")
}

// atNote returns options that call f when a note contains a text.
func atNote(text string, f func()) admin.MirrorOptions {
	o := standbyOptions
	o.Show = func(_ []admin.MirrorRow, notes []string) {
		if strings.Contains(strings.Join(notes, "\n"), text) {
			f()
		}
	}
	return o
}

func TestInterruptedSwitchLiftsTheFence(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	primary := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	a, b := newSite(t, primary.Endpoint), startSite(t)
	a.create(nil, "t")
	primary.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	_, err := b.SwitchMirror(ctx, a.Client, atNote("refuses producers now", cancel))
	wantError(t, err, "nothing was switched")
	b.wantFenced("t")
	a.write("t", "one")
	primary.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":2,`)
	_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
	b.must(err)
	b.want("t", "one")
}

// A switch loses a cluster after one of its writes. At most one cluster accepts producers, and the same command finishes it.
func TestSwitchResumes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct{ source, target string }{
		"the handover is recorded": {source: `"handover","cluster"`},
		"the source is fenced":     {source: setsMirrorEnable("true")},
		"the cutover is recorded":  {target: `"unfinished":true`},
		"a topic is open":          {target: setsMirrorEnable("false")},
		"the reversal has begun":   {source: `"pending"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startMirroredSites(t, "t")
			const never = "no request has this"
			_, err := b.severedAt(cmp.Or(c.target, never)).SwitchMirror(b.ctx, a.severedAt(cmp.Or(c.source, never)), standbyOptions)
			t.Log(err)
			wantError(t, err, "SASL_AUTHENTICATION_FAILED")
			want := "old"
			for _, s := range []*site{a, b} {
				if s.client().ProduceSync(s.ctx, &kgo.Record{Topic: "t", Value: []byte("new")}).FirstErr() == nil {
					want += " new"
				}
			}
			for range 2 {
				_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
				b.must(err)
			}
			b.want("t", want)
			a.wantFenced("t")
			a.catchUp(b)
			a.want("t", want)
		})
	}
}

// setsMirrorEnable returns the end of an IncrementalAlterConfigs request that sets one topic's mirror.enable. The last byte
// but one says that it does not only validate.
func setsMirrorEnable(value string) string {
	return value + "\x00\x0emirror.enable\x01\x00\x00\x00\x00\x00"
}
