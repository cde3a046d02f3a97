package admin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestFetcherOfADeletedTopic: a fetcher that looks for its leaders after the topic was deleted returns that error.
func TestFetcherOfADeletedTopic(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	f := &fetcher{c: c, topic: "deleted", next: map[int32]int64{0: 0}}
	err := f.run(t.Context(), func(chunk) error { return nil }, func() error { return nil })
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Error(err)
	}
}
