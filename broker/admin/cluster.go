package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Broker is one broker of a cluster.
type Broker struct {
	Cluster    string `json:"cluster"`
	ID         int32  `json:"id"`
	Host       string `json:"host"`
	Port       int32  `json:"port"`
	Rack       string `json:"rack"`
	Controller bool   `json:"controller"`
}

// Brokers lists the brokers.
func (c *Client) Brokers(ctx context.Context) ([]Broker, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	m, _, err := firstSeedResponse[*kmsg.MetadataResponse](ctx, c, "describe the cluster", brokersRequest)
	if err != nil {
		return nil, err
	}
	rows := []Broker{}
	for _, b := range m.Brokers {
		rows = append(rows, Broker{deref(m.ClusterID, ""), b.NodeID, b.Host, b.Port, deref(b.Rack, ""), b.NodeID == m.ControllerID})
	}
	slices.SortFunc(rows, func(a, b Broker) int { return int(a.ID) - int(b.ID) })
	return rows, nil
}

// Feature is a cluster feature (KIP-584) with its finalized level and the range that all live brokers support. -1 means
// none.
type Feature struct {
	Feature   string `json:"feature"`
	Finalized int16  `json:"finalized"`
	Min       int16  `json:"min"`
	Max       int16  `json:"max"`
}

// Features lists the features.
func (c *Client) Features(ctx context.Context) ([]Feature, error) {
	all, err := c.versions(ctx)
	if err != nil {
		return nil, err
	}
	by := map[string]*Feature{}
	of := func(name string) *Feature {
		if by[name] == nil {
			by[name] = &Feature{name, -1, -1, -1}
		}
		return by[name]
	}
	for _, v := range all {
		raw := v.Raw()
		if v.Err != nil || raw == nil {
			continue
		}
		for _, f := range raw.SupportedFeatures {
			one := of(f.Name)
			if one.Max < 0 || f.MaxVersion < one.Max {
				one.Max = f.MaxVersion
			}
			one.Min = max(one.Min, f.MinVersion)
		}
		for _, f := range raw.FinalizedFeatures {
			of(f.Name).Finalized = f.MaxVersionLevel
		}
	}
	rows := []Feature{}
	for _, f := range by {
		rows = append(rows, *f)
	}
	slices.SortFunc(rows, func(a, b Feature) int { return strings.Compare(a.Feature, b.Feature) })
	return rows, nil
}

// SetFeatures changes feature levels atomically. down allows downgrades, and dry only validates.
func (c *Client) SetFeatures(ctx context.Context, levels map[string]int16, down, dry bool) ([]Result, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = int32(c.o.Timeout.Milliseconds()), dry
	var now []Feature // needed only to detect downgrades
	if down {
		var err error
		if now, err = c.Features(ctx); err != nil {
			return nil, err
		}
	}
	rows := []Result{}
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		one := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		one.Feature, one.MaxVersionLevel, one.UpgradeType = name, levels[name], upgradeOnly
		if at := slices.IndexFunc(now, func(f Feature) bool { return f.Feature == name }); at >= 0 && levels[name] < now[at].Finalized {
			one.UpgradeType, one.AllowDowngrade = safeDowngrade, true
		}
		req.FeatureUpdates = append(req.FeatureUpdates, one)
		word := "set"
		if dry {
			word = "could_be_set"
		}
		rows = append(rows, Result{"feature", name, word})
	}
	const what = "set features"
	resp, err := call[*kmsg.UpdateFeaturesResponse](ctx, c, what, req)
	if err != nil {
		return nil, err
	}
	if err := c.responseError(what, resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	for _, r := range resp.Results { // only in old response versions
		if err := c.responseError(what+": "+r.Feature, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// Upgrade types of UpdateFeatures (KIP-778).
const (
	upgradeOnly   = 1
	safeDowngrade = 2
)

// API is the range of versions that a broker supports for one API key.
type API struct {
	Broker int32  `json:"broker"`
	Key    int16  `json:"key"`
	Name   string `json:"name"`
	Min    int16  `json:"min"`
	Max    int16  `json:"max"`
}

// APIs lists the API versions that each broker supports.
func (c *Client) APIs(ctx context.Context) ([]API, error) {
	all, err := c.versions(ctx)
	if err != nil {
		return nil, err
	}
	rows, errs := []API{}, []error{}
	for _, v := range all {
		if v.Err != nil {
			errs = append(errs, c.explain(fmt.Sprintf("versions of broker %d", v.NodeID), v.Err))
			continue
		}
		v.EachKeySorted(func(key, lo, hi int16) {
			name := strings.ReplaceAll(kmsg.NameForKey(key), " ", "")
			rows = append(rows, API{v.NodeID, key, name, lo, hi})
		})
	}
	return rows, errors.Join(errs...)
}

func (c *Client) versions(ctx context.Context) ([]kadm.BrokerApiVersions, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.kadm.ApiVersions(ctx)
	if err != nil {
		return nil, c.explain("API versions", err)
	}
	return all.Sorted(), nil
}

// LogDir is a data directory of a broker.
type LogDir struct {
	Broker     int32  `json:"broker"`
	Dir        string `json:"dir"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`  // total size of the partitions
	Total      int64  `json:"total"`  // bytes of the file system
	Usable     int64  `json:"usable"` // bytes of the file system
}

// LogDirs lists the data directories. It omits those of brokers that do not respond, and reports them in the error.
func (c *Client) LogDirs(ctx context.Context) ([]LogDir, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.kadm.DescribeAllLogDirs(ctx, nil)
	if err = c.explain("describe data directories", err); err != nil && len(all) == 0 {
		return nil, err
	}
	rows, errs := []LogDir{}, []error{err}
	for _, d := range all.Sorted() {
		if d.Err != nil {
			errs = append(errs, c.explain(fmt.Sprintf("directory %s of broker %d", d.Dir, d.Broker), d.Err))
			continue
		}
		row := LogDir{Broker: d.Broker, Dir: d.Dir, Total: d.TotalBytes, Usable: d.UsableBytes}
		for _, p := range d.Topics.Sorted() {
			row.Partitions++
			row.Bytes += p.Size
		}
		rows = append(rows, row)
	}
	return rows, errors.Join(errs...)
}
