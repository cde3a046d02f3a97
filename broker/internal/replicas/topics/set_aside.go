package topics

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

var copyStates = map[engine.CopyState]string{
	engine.PendingCopy:     setaside.Pending,
	engine.TieredCopy:      setaside.Pending,
	engine.UnconfirmedCopy: setaside.Unconfirmed,
	engine.KeptCopy:        setaside.Kept,
	engine.LastCopy:        setaside.LastCopy,
}

// DescribeCopies carries out an action of package setaside.
func (m *Manager) DescribeCopies(action string, names []string) (all []setaside.Copy) {
	names = slices.Sorted(slices.Values(names))
	for _, c := range m.engine.Copies() {
		out := setaside.Copy{Name: path.Base(c.Dir), Path: c.Dir, Partition: c.Log, State: copyStates[c.State], Bytes: c.Bytes,
			Since: c.Since, Expires: m.retentionOf(c).Expiry(c, engine.Contents{})}
		_, named := slices.BinarySearch(names, out.Name)
		var err error
		switch {
		case action == setaside.Inspect && named:
			err = m.inspectCopy(&out)
		case action != setaside.List:
			continue
		}
		if err != nil {
			out.Error = err.Error()
		}
		// The operator does not know the broker's working directory.
		if absolute, err := filepath.Abs(c.Dir); err == nil {
			out.Path = absolute
		}
		all = append(all, out)
	}
	return all
}

func (m *Manager) inspectCopy(c *setaside.Copy) error {
	sum, err := m.engine.CopyContents(c.Path)
	c.Start, c.End, c.Records, c.Corrupt = int64(sum.Start), int64(sum.End), sum.Records, sum.Corrupt
	if !sum.Newest.IsZero() {
		c.OldestMs, c.NewestMs = sum.Oldest.UnixMilli(), sum.Newest.UnixMilli()
	}
	return err
}

// retentionOf returns the retention of a copy's partition. It is unlimited if the topic is unknown, or its replica is offline.
func (m *Manager) retentionOf(c engine.Copy) reconcile.Retention {
	name, index, ok := parseLogName(c.Log)
	t := m.Topic(name)
	if !ok || t == nil || index >= len(t.slots) {
		return reconcile.Retention{}
	}
	p, offline := t.Local(index)
	if offline {
		return reconcile.Retention{}
	}
	r := reconcile.Retention{Time: t.options.RetentionTime, SegmentAge: t.options.SegmentAge}
	if t.Tier.Enabled {
		r.Time = t.Tier.RetentionTime
	}
	if p != nil {
		r.Start, r.End = p.Log().StartOffset(), p.Log().EndOffset()
	}
	return r
}
