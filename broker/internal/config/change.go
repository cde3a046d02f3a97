package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

var (
	// ErrChange reports a malformed or contradictory change (INVALID_REQUEST).
	ErrChange = errors.New("invalid change of settings")
	// ErrSetting reports an unknown key or an invalid value (INVALID_CONFIG).
	ErrSetting = errors.New("invalid setting")
)

// Op is an operation of IncrementalAlterConfigs (KIP-339), with its wire value.
type Op int8

// The operations.
const (
	OpSet      Op = 0
	OpDelete   Op = 1
	OpAppend   Op = 2 // add missing items to a list
	OpSubtract Op = 3 // remove items from a list
)

// Change is one change of one setting.
type Change struct {
	Name  string
	Op    Op
	Value *string // ignored by OpDelete
}

// Apply returns a copy of set with the changes applied. It validates the keys and operations, but not the values. now
// returns the effective value of a list that is not in set. Errors: ErrChange, ErrSetting.
func Apply(table []Def, set map[string]string, now func(name string) Value, changes []Change) (map[string]string, error) {
	out := maps.Clone(set)
	if out == nil {
		out = map[string]string{}
	}
	seen := map[string]bool{}
	for _, c := range changes {
		d := find(table, c.Name)
		switch {
		case seen[c.Name]:
			return nil, fmt.Errorf("%w: %s is changed twice", ErrChange, c.Name)
		case c.Op < OpSet || c.Op > OpSubtract:
			return nil, fmt.Errorf("%w: %s: unknown operation %d", ErrChange, c.Name, c.Op)
		case c.Op != OpDelete && c.Value == nil:
			return nil, fmt.Errorf("%w: %s needs a value", ErrChange, c.Name)
		case d == nil && strings.HasPrefix(c.Name, listenerPrefix):
			_, key, _ := strings.Cut(c.Name[len(listenerPrefix):], ".")
			d, _ = defOfListener(key)
			return nil, fmt.Errorf("%w: %s: per-listener settings cannot be changed dynamically%s", ErrSetting, c.Name, staticOnlyHint(d))
		case d == nil && c.Op == OpDelete: // a key that another version has set can still be deleted
		case d == nil:
			return nil, fmt.Errorf("%w: unknown setting %s%s", ErrSetting, c.Name, nearest(table, c.Name))
		case (c.Op == OpAppend || c.Op == OpSubtract) && d.Kind != List:
			return nil, fmt.Errorf("%w: %s is a %s; only lists can be appended to or subtracted from", ErrSetting, c.Name, d.Kind)
		}
		seen[c.Name] = true
		switch c.Op {
		case OpSet:
			out[c.Name] = strings.TrimSpace(*c.Value)
		case OpDelete:
			delete(out, c.Name)
		default:
			items := now(c.Name).Items
			if raw, ok := out[c.Name]; ok {
				items = splitList(raw)
			}
			list := strings.Join(edited(items, splitList(*c.Value), c.Op), ",")
			if c.Op == OpAppend && len(list) > maxValueBytes {
				return nil, fmt.Errorf("%w: %s would have %d bytes, but the protocol can describe at most %d",
					ErrSetting, c.Name, len(list), maxValueBytes)
			}
			out[c.Name] = list
		}
	}
	return out, nil
}

// edited returns a list with items appended or subtracted.
func edited(list, items []string, op Op) []string {
	out := slices.Clone(list)
	for _, item := range items {
		switch {
		case op == OpSubtract:
			out = slices.DeleteFunc(out, func(s string) bool { return s == item })
		case !slices.Contains(out, item):
			out = append(out, item)
		}
	}
	return out
}
