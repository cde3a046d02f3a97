package controller

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// A commit that times out can still take effect, so the audit log must have it.
func TestAuditFollowsTheCommit(t *testing.T) {
	for commit, want := range map[error][]string{
		nil:                   {"broker"},
		meta.ErrNotController: nil,
		fmt.Errorf("%w: %w: %w", meta.ErrNotController, quorum.ErrUnknown, context.DeadlineExceeded): {"broker", "outcome"},
	} {
		var keys []string
		c := &Controller{o: Options{Audit: func(_ string, args ...any) {
			for pair := range slices.Chunk(args, 2) {
				keys = append(keys, pair[0].(string))
			}
		}}}
		c.audit(commit, "demoted", "broker", 3)
		if !slices.Equal(keys, want) {
			t.Errorf("after %v: the audit line has %q, want %q", commit, keys, want)
		}
	}
}
