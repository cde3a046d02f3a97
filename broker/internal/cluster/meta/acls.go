package meta

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
)

// ErrOverlap reports that the filters of one request match the same ACLs too often (Kafka, which allows 10,000
// deletions: POLICY_VIOLATION).
var ErrOverlap = errors.New("the filters match the same ACLs too often; split them into several requests")

// maxOverlap is how many repeated matches one request may have.
const maxOverlap = 10_000

// ACLs is the set of all ACLs. Like an Image it is immutable, so callers can detect a change by comparing pointers.
type ACLs struct{ index acl.Index }

// Index returns the rules. A nil ACLs has none.
func (a *ACLs) Index() acl.Index {
	if a == nil {
		return acl.Index{}
	}
	return a.index
}

// all lists the rules in the order of acl.Compare.
func (a *ACLs) all() []acl.Rule { return slices.SortedFunc(a.Index().All(), acl.Compare) }

// Find returns the rules that match a filter, in the order of acl.Compare.
func (a *ACLs) Find(f acl.Filter) []acl.Rule { return a.Index().Find(f) }

// CreateACLs adds rules that the caller has checked (acl.Rule.Check); an existing one is not an error. A large request
// is written in several batches, and a crash may leave only the first ones. Errors: the journal's.
func (s *Store) CreateACLs(ctx context.Context, rules []acl.Rule) error {
	return s.steps(ctx, func(i *Image) ([]record, error) {
		fresh := map[acl.Rule]bool{}
		return aclRecords(aclsCreated, slices.DeleteFunc(slices.Clone(rules), func(r acl.Rule) bool {
			exists := fresh[r] || i.ACLs.Index().Has(r)
			fresh[r] = true
			return exists
		})), nil
	})
}

// DeleteACLs deletes the rules that match any of the filters, and returns each filter's matches, which may overlap.
// Errors: ErrOverlap, the journal's.
func (s *Store) DeleteACLs(ctx context.Context, filters []acl.Filter) (found [][]acl.Rule, err error) {
	found = make([][]acl.Rule, len(filters))
	err = s.steps(ctx, func(i *Image) ([]record, error) {
		gone, named := map[acl.Rule]struct{}{}, 0
		for at, f := range filters {
			found[at] = i.ACLs.Find(f)
			for _, r := range found[at] {
				gone[r] = struct{}{}
			}
			if named += len(found[at]); named > len(gone)+maxOverlap {
				return nil, ErrOverlap
			}
		}
		return aclRecords(aclsDeleted, slices.SortedFunc(maps.Keys(gone), acl.Compare)), nil
	})
	return found, err
}

// aclRecords splits rules into records that each fit in a batch.
func aclRecords(k kind, rules []acl.Rule) (out []record) {
	bytes := 0
	for at, r := range rules {
		size := len(appendACL(nil, r))
		if at == 0 || bytes+size > maxRecord/2 && len(out[len(out)-1].acls) > 0 {
			out, bytes = append(out, record{kind: k}), 0
		}
		last := &out[len(out)-1]
		last.acls = append(last.acls, r)
		bytes += size
	}
	return out
}

// setACLs applies an aclsCreated or aclsDeleted record.
func (d *draft) setACLs(r record) error {
	rules := d.ACLs.Index()
	for _, rule := range r.acls {
		if err := rule.CheckEnums(); err != nil {
			return fmt.Errorf("%w: %w", errRecord, err)
		}
		if r.kind == aclsDeleted {
			rules = rules.Without(rule)
		} else {
			rules = rules.With(rule)
		}
	}
	d.ACLs = nil
	if rules.Len() > 0 {
		d.ACLs = &ACLs{rules}
	}
	return nil
}

func appendACLs(dst []byte, rules []acl.Rule) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(rules)))
	for _, r := range rules {
		dst = appendACL(dst, r)
	}
	return dst
}

func appendACL(dst []byte, r acl.Rule) []byte {
	dst = appendString(append(dst, byte(r.Type), byte(r.Pattern)), r.Name)
	dst = appendString(appendString(dst, r.Principal), r.Host)
	return append(dst, byte(r.Op), byte(r.Permission))
}

func (d *decoder) acls() (rules []acl.Rule) {
	for range d.u16() {
		if d.short {
			break
		}
		rules = append(rules, acl.Rule{
			Type: acl.Type(d.u8()), Pattern: acl.Pattern(d.u8()), Name: d.string(), Principal: d.string(), Host: d.string(),
			Op: acl.Op(d.u8()), Permission: acl.Permission(d.u8()),
		})
	}
	return rules
}
