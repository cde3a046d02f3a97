package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/wire"
)

// Bucket serves the configuration resource of package status.
type Bucket interface {
	Status() (status.Broker, map[string]status.Topic)
	// Claim makes the cluster the owner of its bucket. Errors: ErrClaim, ErrClaiming, meta.ErrNotController.
	Claim(ctx context.Context, force bool) error
}

var (
	// ErrClaim means that a claim was refused or has failed.
	ErrClaim = errors.New("cannot claim the bucket")
	// ErrClaiming means that a claim takes longer than one request may. Another request waits for the same claim.
	ErrClaiming = errors.New("the claim is still checking the bucket")
)

// describeBucket returns the entries of the bucket resource.
func describeBucket(b Bucket) (entries []config.Entry) {
	broker, topics := status.Broker{State: status.Off}, map[string]status.Topic(nil)
	if b != nil {
		broker, topics = b.Status()
	}
	add := func(name string, v any) {
		text, _ := json.Marshal(v) // The types of package status always marshal.
		entries = append(entries,
			config.Entry{Def: &config.Def{Name: name}, Value: new(string(text)), Origin: config.FromDefault, ReadOnly: true})
	}
	add(status.BrokerEntry, broker)
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		add(status.TopicPrefix+name, topics[name])
	}
	return entries
}

// claimBucket handles a change of the bucket resource.
func claimBucket(r *request, changes []wire.IncrementalAlterConfigsRequestConfig, validateOnly bool) error {
	if len(changes) != 1 || changes[0].Name != status.ClaimKey || changes[0].Value == nil || validateOnly ||
		(*changes[0].Value != status.ClaimChecked && *changes[0].Value != status.ClaimForced) {
		return fmt.Errorf("%w: use `streambus bucket claim`", ErrClaim)
	}
	if r.s.Bucket == nil {
		return fmt.Errorf("%w: the cluster has no remote.storage.url", ErrClaim)
	}
	err := r.s.Bucket.Claim(r.ctx, *changes[0].Value == status.ClaimForced)
	if err == nil {
		r.auditChange("bucket claimed", "claim", *changes[0].Value)
	}
	return err
}
