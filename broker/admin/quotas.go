package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
)

// Entity is a quota entity: a name for each of its types (user, client-id, ip). The empty name selects the default
// quota. Kafka accepts a user, a client ID, both, or an IP address. As a filter, it matches the entities that contain
// all its components, so the empty Entity matches all.
type Entity map[string]string

// EntityTypes are the types of an entity's components.
var EntityTypes = []string{"user", "client-id", "ip"}

// String formats the entity as in client-id=<default>,user=alice.
func (e Entity) String() string {
	parts := make([]string, 0, len(e))
	for _, kind := range slices.Sorted(maps.Keys(e)) {
		parts = append(parts, kind+"="+cmp.Or(e[kind], "<default>"))
	}
	return strings.Join(parts, ",")
}

func (e Entity) encode() kafka.Entity {
	names := kafka.Entity{}
	for kind, name := range e {
		names[kind] = kafka.Optional(name)
	}
	return names
}

// Quota keys (KIP-13, KIP-124, KIP-599, KIP-612).
const (
	producerByteRate       = "producer_byte_rate"
	consumerByteRate       = "consumer_byte_rate"
	requestPercentage      = "request_percentage"
	controllerMutationRate = "controller_mutation_rate"
	connectionCreationRate = "connection_creation_rate"
)

// QuotaKeys returns the quota keys that are valid for an entity. The caller owns the slice.
func QuotaKeys(of Entity) []string {
	if _, address := of["ip"]; address {
		return []string{connectionCreationRate}
	}
	return []string{producerByteRate, consumerByteRate, requestPercentage, controllerMutationRate}
}

// CheckQuotaKey returns an error that lists the valid keys if key is not valid for the entity.
func CheckQuotaKey(of Entity, key string) error {
	if keys := QuotaKeys(of); !slices.Contains(keys, key) {
		return fmt.Errorf("%q is not a quota of %s; valid keys: %s", key, of, strings.Join(keys, ", "))
	}
	return nil
}

var quantity = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) ?([A-Za-z%]*)(?:/s)?$`)

// byteUnits are the units of byte rates.
var byteUnits = map[string]float64{
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

// ParseQuota parses a quota value: bytes per second with an optional unit (10MB is 10,000,000, 10MiB is 10,485,760),
// percent of one core with an optional %, or a plain rate per second.
func ParseQuota(key, text string) (float64, error) {
	units, like := map[string]float64{"": 1}, "a rate per second, as in 20"
	switch key {
	case producerByteRate, consumerByteRate:
		units, like = byteUnits, "bytes per second, as in 10000000, 10MB (the same) or 10MiB (10485760); units are kB, MB, GB, KiB, MiB and GiB"
	case requestPercentage:
		units, like = map[string]float64{"": 1, "%": 1}, "percent of one core, as in 50 or 50%"
	}
	m := quantity.FindStringSubmatch(text)
	if m == nil || units[m[2]] == 0 {
		return 0, fmt.Errorf("%s=%s: must be %s", key, text, like)
	}
	v, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		return 0, fmt.Errorf("%s=%s: too large", key, text)
	}
	if unit := units[m[2]]; unit > 1 {
		v = math.Round(v * unit)
	}
	return v, nil
}

// Quota is one limit of an entity.
type Quota struct {
	Entity string  `json:"entity"` // user=alice,client-id=<default>
	Key    string  `json:"key"`
	Value  float64 `json:"value"`
}

// Quotas lists the quotas of the entities that match a filter.
func (c *Client) Quotas(ctx context.Context, filter Entity) ([]Quota, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	return c.quotas(ctx, filter, false)
}

// quotas lists the quotas of all entities that contain of or, with strict, of exactly that entity.
func (c *Client) quotas(ctx context.Context, of Entity, strict bool) ([]Quota, error) {
	all, err := kafka.DescribeQuotas(ctx, c.kgo, of.encode(), strict)
	if err != nil {
		return nil, c.explain("list quotas", err)
	}
	rows := []Quota{}
	for _, q := range all {
		e := Entity{}
		for kind, name := range q.Entity {
			e[kind] = deref(name, "")
		}
		rows = append(rows, Quota{e.String(), q.Key, q.Value})
	}
	slices.SortFunc(rows, func(a, b Quota) int {
		return cmp.Or(strings.Compare(a.Entity, b.Entity), strings.Compare(a.Key, b.Key))
	})
	return rows, nil
}

// AlteredQuota is the result of changing one quota.
type AlteredQuota struct {
	Entity string  `json:"entity"`
	Key    string  `json:"key"`
	Value  float64 `json:"value"` // the new value, or the removed one; -1 if there was none
	Done   string  `json:"done"`  // set, removed or not_set; could_be_set or could_be_removed in a dry run
}

// AlterQuotas atomically sets and removes quotas of an entity. dryRun only validates. Removing a quota that is not set
// succeeds, but is reported as not_set, so that a mistyped name does not look like a removal.
func (c *Client) AlterQuotas(ctx context.Context, of Entity, set map[string]float64, remove []string, dryRun bool) ([]AlteredQuota, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	was := map[string]float64{}
	if len(remove) > 0 {
		all, err := c.quotas(ctx, of, true)
		if err != nil {
			return nil, err
		}
		for _, q := range all {
			was[q.Key] = q.Value
		}
	}
	var changes []kafka.QuotaChange
	rows := []AlteredQuota{}
	add := func(key string, v float64, remove bool, what string) {
		changes = append(changes, kafka.QuotaChange{Key: key, Value: set[key], Remove: remove})
		if dryRun && what != "not_set" {
			what = "could_be_" + what
		}
		rows = append(rows, AlteredQuota{of.String(), key, v, what})
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		add(key, set[key], false, "set")
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(remove))) { // Kafka rejects duplicate keys
		if v, ok := was[key]; ok {
			add(key, v, true, "removed")
		} else {
			add(key, -1, true, "not_set")
		}
	}
	if err := kafka.AlterQuotas(ctx, c.kgo, of.encode(), dryRun, changes...); err != nil {
		return nil, c.explain("quotas of "+of.String(), err)
	}
	return rows, nil
}
