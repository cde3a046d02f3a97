package api

import (
	"log/slog"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// withoutGroupACLs returns the brokers that ignore a principal's groups. A client could use such a broker to get around
// a deny ACL for one of its groups. While one is registered, all brokers therefore ignore groups, so that they decide
// alike.
func withoutGroupACLs(i *meta.Image) []int32 { return i.Lacking(meta.GroupACLs) }

// LogGroupACLs returns a metadata watcher that logs which brokers suspend the ACLs of groups.
func LogGroupACLs(log *slog.Logger) func(*meta.Image) {
	var logged []int32
	return func(i *meta.Image) {
		switch older := withoutGroupACLs(i); {
		case slices.Equal(older, logged):
		case len(older) > 0:
			logged = older
			log.Warn("ACLs and super.users entries for groups have no effect while brokers of an older release are registered; "+
				"upgrade or unregister them", "brokers", older)
		default:
			logged = nil
			log.Info("ACLs and super.users entries for groups are in effect")
		}
	}
}

// withoutRetryChecks returns the brokers that may mistake a batch from another cluster's producer for a retry.
func withoutRetryChecks(i *meta.Image) []int32 { return i.Lacking(meta.RetryChecks) }
