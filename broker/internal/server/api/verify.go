package api

import (
	"encoding/json"
	"fmt"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire"
)

// Verifier serves the configuration resource of package verify/status.
type Verifier interface {
	Verify(ticket string, topics []string) (next string, all []status.Partition)
}

func isVerification(in wire.DescribeConfigsRequestResource) bool {
	return in.ResourceType == status.ResourceType
}

// describeVerification returns the entries of the Verifier's resource. It needs Alter on the cluster, like a
// reassignment, because it makes brokers read whole logs and replace replicas.
func describeVerification(r *request, in wire.DescribeConfigsRequestResource) (entries []config.Entry, err error) {
	if err := r.authorizeCluster(acl.Alter); err != nil || r.s.Verifier == nil {
		return nil, err
	}
	add := func(name, value string) {
		entries = append(entries, config.Entry{Def: &config.Def{Name: name}, Value: &value, Origin: config.FromDefault, ReadOnly: true})
	}
	ticket, all := r.s.Verifier.Verify(in.ResourceName, in.ConfigurationKeys)
	add(status.TicketEntry, ticket)
	for _, p := range all {
		text, _ := json.Marshal(p) // A status.Partition always marshals.
		add(fmt.Sprintf("%s/%d", p.Topic, p.Partition), string(text))
	}
	return entries, nil
}
