package observe

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/console/search"
)

// SearchWait is how long a step waits for other searches on its broker.
const SearchWait = 2 * time.Second

// Step is the outcome of one step of a search.
type Step struct {
	Records  []search.Record
	Reached  time.Time     // every unfinished partition has been searched up to this timestamp; zero: unknown
	Throttle time.Duration // a quota allows the next step only after this time
	Failures []Failure     // sorted
	Stalled  bool          // there are Failures, and no other partition is left to search
}

// Failure is a partition that cannot be searched now. The cursor keeps its place.
type Failure struct {
	Partition int32
	Reason    string
}

// Partitions returns the partitions of a topic. Errors: ErrDenied, ErrNoTopic.
func (c Client) Partitions(topic string) ([]int32, error) {
	all, err := c.Cluster.Leaders(topic)
	for i := range all {
		all[i] = int32(i)
	}
	return all, err
}

// Search runs the next step and advances the cursor, which supplies the request's ranges and direction.
// Errors: ErrDenied, ErrNoTopic, those of search.Parse.
func (c Client) Search(ctx context.Context, req search.Request, cursor *search.Cursor) (step Step, err error) {
	query, err := search.Parse(req.Query)
	if err != nil {
		return Step{}, err
	}
	leaders, err := c.Cluster.Leaders(req.Topic)
	if err != nil {
		return Step{}, err
	}
	req.TopicID, req.Backward, req.Matches = cursor.TopicID, cursor.Backward, min(max(req.Matches, 1), search.MaxMatches)
	cursor.Ordered = query.ByKey() && !cursor.Following

	ranges := cursor.Pending()
	queries := map[int32]*Query{}
	for _, r := range ranges {
		if int(r.Partition) >= len(leaders) {
			return step, fmt.Errorf("%w: it has no partition %d", ErrNoTopic, r.Partition)
		}
		id := leaders[r.Partition]
		if id < 0 {
			step.Failures = append(step.Failures, Failure{r.Partition, "it has no leader"})
			continue
		}
		if queries[id] == nil {
			one := req
			queries[id] = &Query{Search: &one}
		}
		queries[id].Search.Ranges = append(queries[id].Search.Ranges, r)
	}
	timeout := SearchWait + search.StepTime + askTimeout + time.Duration(req.FieldBytes>>23)*time.Second
	reports, missing, err := c.ask(ctx, queries, timeout)
	if err != nil {
		return step, err
	}
	for _, m := range missing {
		for _, r := range queries[m.Broker].Search.Ranges {
			step.Failures = append(step.Failures, Failure{r.Partition, fmt.Sprintf("broker %d: %s", m.Broker, m.Reason)})
		}
	}
	var results []*search.Result
	for _, r := range reports {
		if r.Search != nil {
			results = append(results, r.Search)
		}
	}
	// A leader of an older release ignores the bound.
	step.Records = slices.DeleteFunc(cursor.Advance(results, req.Matches), func(r search.Record) bool { return req.Excludes(r.Time) })
	step.summarize(results, cursor)
	failed := func(r search.Range) bool {
		return slices.ContainsFunc(step.Failures, func(f Failure) bool { return f.Partition == r.Partition })
	}
	step.Stalled = len(step.Failures) > 0 && len(step.Records) == 0 && len(slices.DeleteFunc(ranges, failed)) == 0
	return step, nil
}

// summarize sets what the results say about the progress.
func (s *Step) summarize(results []*search.Result, cursor *search.Cursor) {
	var times []int64
	for _, r := range results {
		s.Throttle = max(s.Throttle, time.Duration(r.ThrottleMs)*time.Millisecond)
		for _, p := range r.Parts {
			if p.Err != "" {
				s.Failures = append(s.Failures, Failure{p.Rest.Partition, p.Err})
			} else if p.Time > 0 && !p.Rest.Done() {
				times = append(times, p.Time)
			}
		}
	}
	slices.SortFunc(s.Failures, func(a, b Failure) int { return int(a.Partition - b.Partition) })
	if len(times) == 0 || len(times) != len(cursor.Pending()) {
		return
	}
	s.Reached = time.UnixMilli(slices.Min(times))
	if cursor.Backward {
		s.Reached = time.UnixMilli(slices.Max(times))
	}
}
