package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Millis returns a timeout as requests encode it.
func Millis(timeout time.Duration) int32 { return int32(min(timeout.Milliseconds(), 1<<30)) }

// DeleteTopic deletes one topic.
func DeleteTopic(ctx context.Context, via kmsg.Requestor, topic kmsg.DeleteTopicsRequestTopic, timeout time.Duration) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), Millis(timeout)
	resp, err := req.RequestWith(ctx, via)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, ErrOmitted)
	}
	return Error(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}
