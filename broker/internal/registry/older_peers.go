package registry

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// checkUpgraded refuses to create _schemas until every broker can protect it.
func checkUpgraded(i *meta.Image) error {
	if old := i.Lacking(meta.SchemaRegistry); len(old) > 0 {
		return Errorf(NotPermitted, "The cluster is being upgraded: brokers %v run a release without the schema "+
			"registry. Upgrade or unregister them first.", old)
	}
	return nil
}

// checkServes refuses a leader of _schemas that cannot answer the registry's calls.
func checkServes(leader *meta.Broker) error {
	if !leader.Has(meta.SchemaRegistry) {
		return fmt.Errorf("broker %d leads _schemas and runs a release without the schema registry", leader.ID)
	}
	return nil
}
