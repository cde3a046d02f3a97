package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cutover mirrors until the source is idle, verifies, and then lets producers write to the mirror topics. If
// verification finds a difference it cuts no topic over, unless Force is set. It returns the topics that it cut over.
func Cutover(ctx context.Context, source, target *Cluster, o Options) ([]string, error) {
	o.Once = true
	m := newMirror(source, target, o)
	m.cutover = true
	v, err := m.run(ctx)
	switch {
	case errors.Is(err, errAllCutOver): // an earlier cutover may have died before its last step
		s, observeErr := m.observe(ctx)
		if observeErr != nil {
			return nil, observeErr
		}
		return nil, errors.Join(err, m.abortOrphans(ctx, namesOf(s.with(statusCutOver))))
	case err != nil && (v == nil || !o.Force):
		return nil, fmt.Errorf("no topic was cut over: %w", err)
	}

	// From here on an interrupt would only leave the work half done.
	ctx = context.WithoutCancel(ctx)
	plans := map[string]settingsPlan{}
	for _, t := range v.topics {
		if t.target != nil && t.target.settings.mirrored() {
			plans[t.name] = settingsPlan{set: map[string]string{mirrorEnable: "false"}}
		}
	}
	failures := target.alterSettings(ctx, plans, false)
	var done []string
	var errs []error
	for _, t := range v.topics {
		if err := failures[t.name]; err != nil {
			errs = append(errs, err)
		} else if _, ok := plans[t.name]; ok {
			done = append(done, t.name)
		}
	}
	errs = append(errs, m.abortOrphans(ctx, slices.Concat(done, namesOf(v.with(statusCutOver)))))
	var records []entry
	for _, e := range v.stale() { // Force overrides the refusal, but the cutover has not succeeded
		e.cutOver = true
		errs = append(errs, fmt.Errorf("%w: %w", ErrDifferent, e))
		at := slices.IndexFunc(v.topics, func(t *topic) bool { return t.name == e.id.topic })
		records = append(records, entry{copyKey(e.id), copyRecord{TargetID: v.topics[at].target.id.String(), Stale: e.why}})
	}
	errs = append(errs, m.store.write(ctx, records))
	if !o.Force {
		errs = append(errs, m.checkSourceIdle(ctx, v.with(statusMirrored)))
	}
	if m.Show != nil {
		m.Show(m.progress.rows(m.streams), m.progress.takeNotes())
	}
	return done, errors.Join(errs...)
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names
}

// checkSourceIdle returns an error if a producer wrote to the source between verification and cutover.
func (m *mirror) checkSourceIdle(ctx context.Context, verified []*topic) error {
	var grown []string
	err := retry(ctx, m.source.Timeout, func() error {
		now, err := m.source.metadata(ctx)
		if err != nil {
			return err
		}
		sides := map[string]*side{}
		for _, t := range verified {
			if s := now.topics[t.name]; s != nil {
				sides[t.name] = s
			}
		}
		m.source.listOffsets(ctx, logsOf(sides))
		grown = nil
		for _, t := range verified {
			for i, l := range cmp.Or(sides[t.name], &side{}).logs {
				if err = cmp.Or(err, l.err); l.err == nil && i < len(t.source.logs) && l.end > t.source.logs[i].end {
					grown = append(grown, fmt.Sprintf("%s from offset %d", l.partitionID, t.source.logs[i].end))
				}
			}
		}
		return err
	})
	if len(grown) > 0 {
		return fmt.Errorf("%w: a producer wrote to the source during the cutover, and the target lacks %s; "+
			"stop it, and send those records again", ErrDifferent, abridge(grown, ", "))
	}
	if err != nil {
		return fmt.Errorf("the topics are cut over, but the last check failed; run `streambus mirror verify`: %w", err)
	}
	return nil
}

// abortOrphans aborts the transactions that producers of the source have left open in topics that are cut over. No
// coordinator of the target knows them, so read_committed consumers would wait forever. It cannot precede the cutover:
// its markers would take offsets that the source may yet use.
func (m *mirror) abortOrphans(ctx context.Context, topics []string) error {
	err := retry(ctx, m.target.Timeout, func() error {
		now, err := m.target.metadata(ctx)
		if err != nil {
			return err
		}
		var routes []route
		for _, name := range topics {
			for _, l := range cmp.Or(now.topics[name], &side{}).logs {
				if err = cmp.Or(err, l.err); l.err == nil {
					routes = append(routes, l.route)
				}
			}
		}
		var mu sync.Mutex
		perLeader(routes, readBatch, func(leader int32, routes []route) {
			failure := m.abortOrphansOn(ctx, leader, routes)
			mu.Lock()
			defer mu.Unlock()
			err = cmp.Or(err, failure)
		})
		return err
	})
	if err != nil {
		return fmt.Errorf("%w; run the cutover again to finish it", err)
	}
	return nil
}

func (m *mirror) abortOrphansOn(ctx context.Context, leader int32, routes []route) error {
	c := m.target
	describe := kmsg.NewPtrDescribeProducersRequest()
	for name, routes := range byTopic(routes) {
		t := kmsg.DescribeProducersRequestTopic{Topic: name}
		for _, r := range routes {
			t.Partitions = append(t.Partitions, r.index)
		}
		describe.Topics = append(describe.Topics, t)
	}
	producers, err := send[*kmsg.DescribeProducersResponse](ctx, c, c.broker(leader), describe)
	if err != nil {
		return c.wrap(err, "look for open transactions", "")
	}
	abort := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, t := range producers.Topics {
		for _, p := range t.Partitions {
			if err := codeError(p.ErrorCode, p.ErrorMessage); err != nil {
				return c.wrap(err, "look for open transactions in "+t.Topic, "READ on topic "+t.Topic)
			}
			for _, x := range p.ActiveProducers {
				if x.CurrentTxnStartOffset >= 0 && batch.ProducerID(x.ProducerID).Foreign() {
					abort.Markers = append(abort.Markers, kmsg.WriteTxnMarkersRequestMarker{
						ProducerID: x.ProducerID, ProducerEpoch: int16(x.ProducerEpoch), CoordinatorEpoch: max(x.CoordinatorEpoch, 0),
						Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.Topic, Partitions: []int32{p.Partition}}},
					})
				}
			}
		}
	}
	if len(abort.Markers) == 0 {
		return nil
	}
	aborted, err := send[*kmsg.WriteTxnMarkersResponse](ctx, c, c.broker(leader), abort)
	if err != nil {
		return c.wrap(err, "abort open transactions", "")
	}
	for _, marker := range aborted.Markers {
		for _, t := range marker.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return c.wrap(err, "abort an open transaction in "+t.Topic, "ALTER on the cluster")
				}
				m.progress.noteTopic(t.Topic, "aborted a transaction that a producer of the source had left open")
			}
		}
	}
	return nil
}
