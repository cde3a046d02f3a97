package report

import "fmt"

// Replies counts the outcomes of a scenario's requests, warm-up included.
type Replies struct {
	Answered  int64 `json:"answered"`           // requests with a reply within the timeout
	Missing   int64 `json:"missing"`            // requests without one
	Repeated  int64 `json:"repeated"`           // replies after a request's first
	Unmatched int64 `json:"unmatched"`          // replies that were late, had no ID or answered another client
	Pending   int64 `json:"pending,omitempty"`  // requests within their timeout when the run was interrupted
	Wrong     int64 `json:"wrong,omitempty"`    // answered requests whose reply failed a check
	Filtered  int64 `json:"filtered,omitempty"` // requests that must not get a reply
}

// checksReplies reports whether the script says what a reply must contain.
func (s *Scenario) checksReplies() bool {
	return s.Config.Replies != nil && s.Config.Replies.ChecksContent()
}

func (r *Replies) summary(checked bool) string {
	text := fmt.Sprintf("%s missing, %s repeated, %s unmatched", formatCount(r.Missing), formatCount(r.Repeated), formatCount(r.Unmatched))
	if !checked {
		return text + ", content not checked"
	}
	text += ", " + formatCount(r.Wrong) + " wrong"
	if r.Filtered > 0 {
		text += "; " + formatCount(r.Filtered) + " needed no reply"
	}
	return text
}

// ReplySecond is the share of Replies in one Second. A reply counts as missing in the second in which its timeout ends.
type ReplySecond struct {
	Answered int64 `json:"answered"`
	Missing  int64 `json:"missing"`
	Repeated int64 `json:"repeated"`
	Wrong    int64 `json:"wrong,omitempty"`
}

// Plus returns the sum of two rows' counts.
func (r ReplySecond) Plus(next ReplySecond) ReplySecond {
	return ReplySecond{r.Answered + next.Answered, r.Missing + next.Missing, r.Repeated + next.Repeated, r.Wrong + next.Wrong}
}
