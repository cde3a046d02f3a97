package api

import (
	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/wire"
)

// describeCopies serves the resource of package setaside.
func describeCopies(r *request, in wire.DescribeConfigsRequestResource) (entries []config.Entry) {
	for _, c := range r.s.Topics.DescribeCopies(in.ResourceName, in.ConfigurationKeys) {
		entries = append(entries, describeJSON(c.Name, func() setaside.Copy { return c }, []string{c.Name})...)
	}
	return entries
}

// deleteCopy serves setaside.DeleteDir. A missing copy is no error, so that the client may retry.
func deleteCopy(r *request, name string) wire.ErrorCode {
	found, err := r.s.Topics.DeleteNamedCopy(name)
	if err != nil {
		r.s.Logger.Warn("cannot delete an old copy", "copy", name, "err", err)
		return wire.CodeKafkaStorageError
	}
	if found {
		r.auditChange("old copy deleted", "copy", name)
	}
	return wire.CodeNone
}
