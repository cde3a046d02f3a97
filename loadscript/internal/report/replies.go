package report

import "fmt"

// Replies counts the outcomes of a scenario's requests, warm-up included.
type Replies struct {
	Answered  int64 `json:"answered"`          // requests with a reply within the timeout
	Missing   int64 `json:"missing"`           // requests without one
	Repeated  int64 `json:"repeated"`          // replies after a request's first
	Unmatched int64 `json:"unmatched"`         // replies that were late, had no ID or answered another client
	Pending   int64 `json:"pending,omitempty"` // requests within their timeout when the run was interrupted
}

func (r *Replies) summary() string {
	return fmt.Sprintf("%s missing, %s repeated, %s unmatched", formatCount(r.Missing), formatCount(r.Repeated), formatCount(r.Unmatched))
}

// ReplySecond is the share of Replies in one Second. A reply counts as missing in the second in which its timeout ends.
type ReplySecond struct {
	Answered int64 `json:"answered"`
	Missing  int64 `json:"missing"`
	Repeated int64 `json:"repeated"`
}

// Plus returns the sum of two rows' counts.
func (r ReplySecond) Plus(next ReplySecond) ReplySecond {
	return ReplySecond{r.Answered + next.Answered, r.Missing + next.Missing, r.Repeated + next.Repeated}
}
