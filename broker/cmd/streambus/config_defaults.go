package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/config"
)

// effectiveSettings is admin.Client.Settings with the defaults that a broker, like Kafka, omits or describes as null.
// Kafka derives those from other settings, so only a StreamBus broker's are filled in.
func effectiveSettings(ctx context.Context, a *admin.Client, of admin.Resource, all bool, keys []string) ([]admin.Setting, error) {
	rows, err := a.Settings(ctx, of, all, keys...)
	if rows == nil || of.Broker == "" || (!all && len(keys) == 0) {
		return rows, err
	}
	if own, _ := a.Settings(ctx, of, false, problem.Key); len(own) == 0 {
		return rows, err
	}
	const source = "DEFAULT_CONFIG"
	index := func(key string) int {
		return slices.IndexFunc(rows, func(s admin.Setting) bool { return s.Key == key })
	}
	for _, d := range config.Defs {
		switch i := index(d.Name); {
		case d.WhileUnset == config.ShowNull && i >= 0 && rows[i].Source == source:
			rows[i].Value = cmp.Or(rows[i].Value, d.Default)
		case d.WhileUnset == config.Omit && i < 0 && (len(keys) == 0 || slices.Contains(keys, d.Name)):
			rows = append(rows, admin.Setting{Resource: of.String(), Key: d.Name, Value: d.Default, Source: source, ReadOnly: !d.Dynamic})
		}
	}
	slices.SortFunc(rows, func(a, b admin.Setting) int { return cmp.Compare(a.Key, b.Key) })
	unknown := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return index(key) >= 0 })
	if len(unknown) == 0 {
		return rows, nil
	}
	// The first error may also name settings that have been filled in since.
	_, err = a.Settings(ctx, of, false, unknown...)
	return rows, err
}
