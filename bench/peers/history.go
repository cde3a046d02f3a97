//go:build linux

package main

import (
	"context"
	"errors"
)

// historyLoads are the loads that -loads history alternates between. They differ in what a broker sizes by its load:
// requests, batches, and the bytes per partition in a commit group.
var historyLoads = []load{
	{name: "history-1MB", shape: largeBatches, divisor: 2},
	{name: "history-stock", shape: stockBatches, divisor: 2},
	{name: "history-64KB", shape: mediumBatches, divisor: 2},
	{name: "history-1KB", shape: shape{producers: 64, partitions: 200, records: 1, batches: 50}, divisor: 8},
}

// historyOrders gives the order of historyLoads in successive rounds. In three rounds, each load follows each other
// load once.
var historyOrders = [][]int{{0, 1, 2, 3}, {1, 3, 0, 2}, {0, 3, 2, 1}}

// history checks that speed does not depend on what a broker did earlier. A round runs changing loads in succession
// on the broker that has served the whole suite, and each of them on a new broker.
func (s *suite) history(ctx context.Context) error {
	used := s.broker(streambus)
	for _, i := range historyOrders[len(historyOrders)-1] { // gives the first round a history too
		if _, err := s.measure(ctx, used, historyLoads[i], s.bytes); err != nil {
			return err
		}
	}
	sides := []string{streambus, newBroker}
	for round := range s.count {
		s.announce(round, 0, 1, historyLoad)
		for _, side := range interleaved(sides, round) {
			for _, i := range historyOrders[round%len(historyOrders)] {
				var got figures
				var err error
				if side == newBroker {
					got, err = s.measureNew(ctx, used.side, historyLoads[i])
				} else {
					got, err = s.measure(ctx, used, historyLoads[i], s.bytes)
				}
				if err != nil {
					return err
				}
				s.note(round, side, got)
			}
		}
	}
	return nil
}

// measureNew runs a load on a broker that it starts for that load alone.
func (s *suite) measureNew(ctx context.Context, x *side, l load) (_ figures, err error) {
	b, _, err := s.launch(ctx, x)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	return s.measure(ctx, b, l, s.bytes)
}
