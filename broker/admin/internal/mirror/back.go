package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// back is one run of Failback. Its source is StreamBus, which keeps the state, and its target is the original cluster. It
// changes only records and committed offsets there.
type back struct {
	*mirror
	writer *failbackWriter
}

// Failback is Run in the other direction: it writes what producers have appended since the cutover to the original
// cluster, at the same offsets, with the committed offsets. The state stays in the StreamBus cluster.
func Failback(ctx context.Context, streambus, original *Cluster, o Options) error {
	b := &back{newMirror(streambus, original, o, forBack), &failbackWriter{target: original, producers: map[partitionID]producer{}}}
	b.store.cluster = streambus
	b.streams.sink, b.streams.gapless = b.writer.write, true
	_, err := b.run(ctx, b)
	if errors.Is(err, errBackwards) {
		return errors.New("the selected topics have not been cut over, so they have nothing to fail back")
	}
	return err
}

func failbackKey(name string) stateKey { return stateKey{Kind: kindTopic, Name: name, Failback: true} }

func (b *back) observe(ctx context.Context) (*snapshot, error) {
	source, target, err := b.listTopics(ctx)
	if err != nil {
		return nil, err
	}
	s := b.pair(source, target, slices.Collect(maps.Keys(source.topics)), b.selection.includes)
	b.describeSides(ctx, s)
	for _, t := range s.topics {
		t.record = b.store.recordOf(failbackKey(t.name), t.target)
		t.history = history{sourceCluster: source.clusterID, targetCluster: target.clusterID, sourceIsTarget: true}
		t.decide(commandBack)
		if t.phase == phaseMissing && len(b.selection) > 0 {
			t.fail(permanentf("topic %s does not exist on the original cluster: select others with --topic", t.name))
		}
		if t.phase == phaseBackwards {
			t.err = fmt.Errorf("topic %s has not been cut over, so it has nothing to fail back", t.name)
		}
		if t.action == actionFollow {
			t.checkFailback()
		}
	}
	return s, ctx.Err()
}

// checkFailback fails a topic unless the source's records can continue the target's logs.
func (t *topic) checkFailback() {
	switch {
	case t.source == nil:
		t.fail(permanentf("topic %s does not exist, or the principal lacks DESCRIBE on it", t.name))
	case len(t.target.logs) != len(t.source.logs):
		t.fail(permanentf("topic %s has %d partitions on the original cluster and %d on StreamBus: make them equal",
			t.name, len(t.target.logs), len(t.source.logs)))
	case t.record != nil && t.record.Diverged != "":
		t.fail(fmt.Errorf("%w: %s", errNoFailback, t.record.Diverged))
	default:
		for i, target := range t.target.logs {
			if err := checkFailback(t.source.logs[i], target); err != nil {
				t.fail(err)
			}
		}
	}
}

func (b *back) reconcile(ctx context.Context, final bool) (*snapshot, error) {
	s, err := b.observe(ctx)
	if err != nil {
		return nil, err
	}
	tails := b.checkTails(ctx, s)
	var entries []entry
	for _, t := range s.with(actionFollow) {
		r := b.recordOf(t, s.sourceCluster)
		if t.record == nil || t.record.Diverged != r.Diverged {
			entries = append(entries, entry{failbackKey(t.name), r})
		}
		t.record = &r
		t.checkFailback()
	}
	streams := b.newStreams(s, tails)
	if err := b.store.write(ctx, entries); err != nil {
		return nil, err
	}
	streams, err = b.writer.admit(ctx, streams)
	b.report("partition", err)
	b.streams.start(ctx, streams)
	b.reportTopics(s)
	b.progress.publish(s)
	if len(s.with(actionFollow)) > 0 {
		b.report("group", b.syncGroups(ctx, s, final))
		b.inspectRound(ctx, s)
	}
	return s, ctx.Err()
}

func (b *back) verify(ctx context.Context) (*verification, error) {
	s, err := b.observe(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.topics) == 0 {
		return nil, errNoTopics
	}
	return &verification{s, b.inspect(ctx, forBack, s, stage{})}, ctx.Err()
}
