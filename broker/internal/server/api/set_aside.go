package api

import (
	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire"
)

// manageCopies serves the resource of package setaside. A deletion needs Alter on the cluster, like a reassignment.
func manageCopies(r *request, in wire.DescribeConfigsRequestResource) (entries []config.Entry, err error) {
	deletes := in.ResourceName == setaside.Delete
	if deletes {
		if err := r.authorizeCluster(acl.Alter); err != nil {
			return nil, err
		}
	}
	for _, c := range r.s.Topics.ManageCopies(in.ResourceName, in.ConfigurationKeys) {
		if deletes && c.Error == "" {
			r.auditChange("old copy deleted", "copy", c.Name, "state", c.State)
		}
		entries = append(entries, describeJSON(c.Name, func() setaside.Copy { return c }, []string{c.Name})...)
	}
	return entries, nil
}
