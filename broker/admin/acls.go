package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACL is one access control entry. In a filter, an empty field matches everything.
type ACL struct {
	Principal  string `json:"principal"`  // User:alice
	Host       string `json:"host"`       // an IP address, a CIDR range, or *
	Permission string `json:"permission"` // ALLOW or DENY
	Operation  string `json:"operation"`  // READ, WRITE, ALL, …
	Resource   string `json:"resource"`   // TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, …
	Name       string `json:"name"`
	Pattern    string `json:"pattern"` // LITERAL or PREFIXED
}

// encode parses an ACL or a filter.
func (a ACL) encode(filter bool) (r kafka.ACL, err error) {
	r.Principal, r.Host, r.Name = a.Principal, a.Host, a.Name
	any := func(s string) string {
		if s == "" && filter {
			return "ANY"
		}
		return s
	}
	var errs []error
	bad := func(what, got string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%w: %s %q: %w", ErrOptions, what, got, err))
		}
	}
	r.Resource, err = kmsg.ParseACLResourceType(any(a.Resource))
	bad("resource", a.Resource, err)
	r.Pattern, err = kmsg.ParseACLResourcePatternType(any(a.Pattern))
	bad("pattern", a.Pattern, err)
	r.Operation, err = kmsg.ParseACLOperation(any(a.Operation))
	bad("operation", a.Operation, err)
	r.Permission, err = kmsg.ParseACLPermissionType(any(a.Permission))
	bad("permission", a.Permission, err)
	if a.Principal != "" && !strings.Contains(a.Principal, ":") {
		errs = append(errs, fmt.Errorf("%w: principal %q must be TYPE:NAME, as in User:alice", ErrOptions, a.Principal))
	}
	return r, errors.Join(errs...)
}

func decodeACL(a kafka.ACL) ACL {
	return ACL{a.Principal, a.Host, a.Permission.String(), a.Operation.String(), a.Resource.String(), a.Name, a.Pattern.String()}
}

// ACLs lists the ACLs that match a filter.
func (c *Client) ACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	r, err := filter.encode(true)
	if err != nil {
		return nil, err
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := kafka.DescribeACLs(ctx, c.kgo, r)
	if err != nil {
		return nil, c.explain("list ACLs", err)
	}
	rows := []ACL{}
	for _, a := range all {
		rows = append(rows, decodeACL(a))
	}
	sortACLs(rows)
	return rows, nil
}

func sortACLs(rows []ACL) {
	key := func(a ACL) string {
		return strings.Join([]string{a.Resource, a.Name, a.Pattern, a.Principal, a.Host, a.Operation, a.Permission}, "\x00")
	}
	slices.SortFunc(rows, func(a, b ACL) int { return strings.Compare(key(a), key(b)) })
}

// CreateACLs creates ACLs and returns those that succeeded. Creating an existing ACL is not an error.
func (c *Client) CreateACLs(ctx context.Context, rules []ACL) ([]ACL, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	var acls []kafka.ACL
	for _, a := range rules {
		r, err := a.encode(false)
		if err != nil {
			return nil, err
		}
		acls = append(acls, r)
	}
	results, err := kafka.CreateACLs(ctx, c.kgo, acls...)
	return c.changedACLs("create", results, err, func(i int) ACL { return rules[i] })
}

// DeleteACLs deletes the ACLs that match a filter, and returns them.
func (c *Client) DeleteACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	return c.DeleteExactACLs(ctx, []ACL{filter})
}

// DeleteExactACLs deletes ACLs that the method ACLs has listed, and returns those that still existed. It sends one
// request, because deleting the user's own ACLs could make a second one fail.
func (c *Client) DeleteExactACLs(ctx context.Context, listed []ACL) ([]ACL, error) {
	var filters []kafka.ACL
	for _, a := range listed {
		r, err := a.encode(true)
		if err != nil {
			return nil, err
		}
		filters = append(filters, r)
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	results, err := kafka.DeleteACLs(ctx, c.kgo, filters...)
	return c.changedACLs("delete", results, err, func(i int) ACL { return decodeACL(results[i].ACL) })
}

// changedACLs returns the row of each result that succeeded, and the errors of the request and of the other results.
func (c *Client) changedACLs(verb string, results []kafka.ACLResult, err error, row func(int) ACL) ([]ACL, error) {
	rows, errs := []ACL{}, []error{c.explain(verb+" ACLs", err)}
	for i, r := range results {
		errs = append(errs, c.explain(fmt.Sprintf("%s ACL for %s on %s %s", verb, r.Principal, r.Resource, r.Name), r.Err))
		if r.Err == nil {
			rows = append(rows, row(i))
		}
	}
	sortACLs(rows)
	return rows, errors.Join(errs...)
}
