package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// TopicSample shows the format of a topic's records.
type TopicSample struct {
	Exists bool
	// Record is the newest sampled record with a value, or nil if there is none. A record of another producer takes
	// precedence over those of runs.
	Record *kgo.Record
	// Foreign says that no run wrote Record.
	Foreign bool
}

// ErrNotSampled means that the cluster responds, but the records of a topic cannot be read.
var ErrNotSampled = errors.New("its values cannot be read")

// formatTimeout limits the wait for the records of all sampled partitions. Compaction can leave one without any.
const formatTimeout = 10 * time.Second

// SampleTopic reads the last records of some partitions, and the first ones too if runs wrote all of those. It changes
// nothing on the cluster. limit is the time in which the cluster must respond.
func SampleTopic(ctx context.Context, config kclient.Config, limit time.Duration, topic string) (s TopicSample, err error) {
	client, err := kgo.NewClient(append(config.Opts("look"), kgo.RequestRetries(4))...)
	if err != nil {
		return s, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	details, err := admin.ListTopics(ctx, topic)
	switch {
	case err != nil && !kclient.IsDenied(err):
		return s, config.Explain(limit, err)
	case errors.Is(details[topic].Err, kerr.UnknownTopicOrPartition), errors.Is(details[topic].Err, kerr.InvalidTopicException):
		return s, nil
	}
	s.Exists = true
	if err == nil {
		err = s.read(ctx, config, admin, topic)
	}
	if err != nil {
		return s, fmt.Errorf("%w (%w)", ErrNotSampled, err)
	}
	return s, nil
}

func (s *TopicSample) read(ctx context.Context, config kclient.Config, admin *kadm.Client, topic string) error {
	var heads, tails map[string]map[int32]kgo.Offset
	// A topic counts as empty only if all its partitions have said so. A new one may not have its leaders yet.
	for pause := kclient.MinBackoff; len(tails) == 0; pause = kclient.NextBackoff(pause) {
		starts, startErr := admin.ListStartOffsets(ctx, topic)
		ends, endErr := admin.ListEndOffsets(ctx, topic)
		heads, tails = sampleOffsets(starts, ends)
		err := cmp.Or(startErr, endErr, starts.Error(), ends.Error())
		if len(tails) == 0 && (!kerr.IsRetriable(err) || pace.Sleep(ctx, pause) != nil) {
			return err
		}
	}
	for _, from := range []map[string]map[int32]kgo.Offset{tails, heads} {
		unread := readSamples(ctx, config, from, formatTimeout, s.consider)
		switch {
		case s.Foreign:
			return nil
		case s.Record == nil && unread[topic] != nil:
			return unread[topic]
		}
	}
	if s.Record == nil {
		return errors.New("the first and last ones are all tombstones or transaction markers")
	}
	return nil
}

func (s *TopicSample) consider(r *kgo.Record) {
	foreign := isForeign(r)
	if r.Value == nil || (s.Foreign && !foreign) {
		return
	}
	if s.Record == nil || foreign != s.Foreign || !r.Timestamp.Before(s.Record.Timestamp) {
		s.Record, s.Foreign = r, foreign
	}
}
