package change

import (
	"context"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin"
)

// tidyEntity returns an entity without the spaces around its names. A blank name would become the default entity.
func tidyEntity(typed admin.Entity) (admin.Entity, error) {
	of := admin.Entity{}
	for kind, name := range typed {
		of[kind] = strings.TrimSpace(name)
		if of[kind] == "" && name != "" {
			return nil, invalid("the %s is blank", kind)
		}
	}
	return of, nil
}

// SetQuotas sets an entity's quotas from items of the form KEY=VALUE.
func SetQuotas(ctx context.Context, a *admin.Client, typed admin.Entity, items []string, dryRun bool) (Report, error) {
	of, err := tidyEntity(typed)
	if err != nil {
		return Report{}, err
	}
	values := map[string]float64{}
	for _, item := range items {
		key, text, ok := strings.Cut(item, "=")
		key = strings.TrimSpace(key)
		if err := admin.CheckQuotaKey(of, key); err != nil {
			return Report{}, invalid("%w", err)
		}
		if !ok {
			return Report{}, invalid("%s: must be KEY=VALUE; to remove a quota, use `streambus cluster quotas remove`", item)
		}
		if values[key], err = admin.ParseQuota(key, Digits(text)); err != nil {
			return Report{}, invalid("%w", err)
		}
	}
	rows, err := a.AlterQuotas(ctx, of, values, nil, dryRun)
	return did(rows, "Set %s of %s.", count(len(rows), "quota"), of), err
}

// RemoveQuotas removes quotas of an entity. If it has none of them, that means the entity without spaces around its names.
func RemoveQuotas(ctx context.Context, a *admin.Client, of admin.Entity, keys []string, dryRun bool) (Report, error) {
	keys = Names(keys...)
	for _, key := range keys {
		if err := admin.CheckQuotaKey(of, key); err != nil {
			return Report{}, invalid("%w", err)
		}
	}
	rows, err := a.AlterQuotas(ctx, of, nil, keys, dryRun)
	removed := len(slices.DeleteFunc(slices.Clone(rows), func(q admin.AlteredQuota) bool { return q.Done == "not_set" }))
	if err != nil || removed > 0 {
		return did(rows, "Removed %s of %s.", count(removed, "quota"), of), err
	}

	if tidy, err := tidyEntity(of); err == nil && tidy.String() != of.String() {
		return RemoveQuotas(ctx, a, tidy, keys, dryRun)
	}
	return Report{Summary: "Nothing was removed: " + of.String() + " has no such quota.", Nothing: true, Rows: rows}, nil
}
