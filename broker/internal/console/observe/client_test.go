package observe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/console/search"
)

// fakeCluster has the brokers 0, 1 and 2. Broker n leads partition n, and a nil report hangs.
type fakeCluster func(broker int32, q *Query) *Report

func (fakeCluster) Brokers() []int32                { return []int32{0, 1, 2} }
func (fakeCluster) Leaders(string) ([]int32, error) { return []int32{0, 1, 2}, nil }

func (f fakeCluster) Ask(ctx context.Context, broker int32, q *Query) (*Report, error) {
	if r := f(broker, q); r != nil {
		return r, nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestSilentBrokerIsMissing checks V2, and that a page waits for a silent broker only once.
func TestSilentBrokerIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Client{fakeCluster(func(broker int32, q *Query) *Report {
			switch {
			case broker == 2:
				return nil
			case q.Traffic != nil:
				return &Report{Traffic: &TrafficReport{Total: Rates{BytesIn: Series{float32(broker) - 1, 5}}}}
			case q.Groups != nil && broker == 0:
				return &Report{Groups: []GroupReport{{ID: "g", State: "Stable", Members: []Member{{}},
					Commits: []Commit{{Topic: "t", Partition: 1, Offset: 3, Subscribed: true}, {Topic: "t", Partition: 2, Subscribed: true}}}}}
			}
			return &Report{Positions: []Position{{Known: true, Stable: 10, End: 10, Next: 3, Behind: time.Second}}}
		})}
		want := []Missing{{2, ErrNoResponse.Error()}}
		if got := c.Traffic(t.Context(), TrafficQuery{}); !slices.Equal(got.Missing, want) || !slices.Equal(got.Total.BytesIn, Series{Unknown, 10}) {
			t.Errorf("%+v", got)
		}
		begin := time.Now()
		groups, missing, err := c.Groups(t.Context(), GroupsQuery{})
		if err != nil || !slices.Equal(missing, want) || time.Since(begin) != askTimeout {
			t.Fatalf("%v, %v after %v", err, missing, time.Since(begin))
		}
		if g := groups[0]; g.Lag != 7 || !g.Partial || g.Partitions[1].Lag() != Unknown || g.Diagnosis.Cause != LagUnknown {
			t.Errorf("%+v", g)
		}
	})
}

func TestOneDenialDeniesAll(t *testing.T) {
	_, err := Client{fakeCluster(func(broker int32, _ *Query) *Report {
		return &Report{Denied: map[int32]string{1: "describe on the cluster"}[broker]}
	})}.Clients(t.Context())
	if !errors.Is(err, ErrDenied) {
		t.Error(err)
	}
}

// A silent leader neither holds back the matches of a key in other partitions nor counts as searched. The others are
// of an older release here, which ignores the bound of a time.
func TestSearchWithSilentAndOlderLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Client{fakeCluster(func(broker int32, _ *Query) *Report {
			if broker == 1 {
				return nil
			}
			part := search.Part{Began: search.Range{Partition: broker, To: 9}, Rest: search.Range{Partition: broker},
				Records: []search.Record{{Partition: broker, Time: 100 + int64(broker)}}}
			return &Report{Search: &search.Result{Parts: []search.Part{part}}}
		})}
		cursor := search.NewCursor([]int32{0, 1, 2}, 0, search.End, true)
		for _, want := range []string{"1 found, [{1 0 -1}] remain, stalled false", "0 found, [{1 0 -1}] remain, stalled true"} {
			step, err := c.Search(t.Context(), search.Request{Query: "key:k", Matches: 5, Bounded: true, Time: 101}, cursor)
			if got := fmt.Sprintf("%d found, %v remain, stalled %t", len(step.Records), cursor.Pending(), step.Stalled); err != nil || got != want {
				t.Errorf("%s, %v; want %s", got, err, want)
			}
		}
	})
}
