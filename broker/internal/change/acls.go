package change

import (
	"context"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// tidyACL returns an ACL or a filter without the spaces around its names.
func tidyACL(a admin.ACL) admin.ACL {
	if kind, name, typed := strings.Cut(a.Principal, ":"); typed {
		a.Principal = strings.TrimSpace(kind) + ":" + strings.TrimSpace(name)
	}
	a.Name, a.Host = strings.TrimSpace(a.Name), strings.TrimSpace(a.Host)
	return a
}

// CreateACLs creates ACLs, and warns of those that will not do what they seem to.
func CreateACLs(ctx context.Context, a *admin.Client, typed []admin.ACL) (Report, error) {
	var all []admin.ACL
	for _, one := range typed {
		one = tidyACL(one)
		for _, constant := range []*string{&one.Permission, &one.Operation, &one.Resource, &one.Pattern} {
			*constant = strings.ToUpper(strings.ReplaceAll(strings.TrimSpace(*constant), "-", "_"))
		}
		all = append(all, one)
	}
	rows, err := a.CreateACLs(ctx, all)
	r := did(rows, "Created %s.", count(len(rows), "ACL"))

	// Users without a password may be the names of certificates and workloads, which the cluster cannot list.
	users, _ := a.Users(ctx)
	for _, one := range rows {
		if len(one.Name) > 1 && strings.HasSuffix(one.Name, "*") {
			r.warn("%q is matched literally; to match by prefix, use: %s --prefixed", one.Name, strings.TrimRight(one.Name, "*"))
		}
		if one.Permission == "DENY" && one.Operation == "DESCRIBE" && one.Resource == "TOPIC" {
			r.warn("without describe, %s can neither produce to nor consume %s; to stop only one, deny only write or read", one.Principal, one.Name)
		}
		name, isUser := strings.CutPrefix(one.Principal, "User:")
		if isUser && one.Permission == "ALLOW" && len(users) > 0 && name != "*" && name != "ANONYMOUS" && !strings.ContainsAny(name, "=:") &&
			!slices.ContainsFunc(users, func(u admin.User) bool { return u.User == name }) {
			r.warn("user %s has no SCRAM credential; create one with `streambus user create %[1]s`", name)
		}
	}
	slices.Sort(r.Warnings)
	r.Warnings = append(slices.Compact(r.Warnings), Unmatchable(ctx, a, rows)...)
	return r, err
}

// Unmatchable returns a warning for each ACL that no request can match.
func Unmatchable(ctx context.Context, a *admin.Client, all []admin.ACL) []string {
	var r Report
	if slices.ContainsFunc(all, func(one admin.ACL) bool { return strings.HasPrefix(one.Principal, acl.GroupPrefix) }) {
		if warning, _ := a.GroupACLsWarning(ctx); warning != "" { // a failure to find out is not worth an error
			r.warn("%s", warning)
		}
	}
	for _, one := range all {
		rule, err := acl.Parse(one.Resource, one.Pattern, one.Name, one.Principal, one.Host, one.Operation, one.Permission)
		if why := rule.Unmatchable(true); err == nil && why != "" {
			r.warn("ACL %q matches no request: %s", rule, why)
		}
	}
	return r.Warnings
}

// FindACLs returns the distinct ACLs that match the filters. A filter that matches none is tried without the spaces
// around its names, unless that would leave an empty name, which matches everything.
func FindACLs(ctx context.Context, a *admin.Client, filters []admin.ACL) (all []admin.ACL, err error) {
	seen := map[admin.ACL]bool{}
	for _, filter := range filters {
		some, err := a.ACLs(ctx, filter)
		tidy := tidyACL(filter)
		widened := (tidy.Name == "" && filter.Name != "") || (tidy.Host == "" && filter.Host != "")
		if err == nil && len(some) == 0 && tidy != filter && !widened {
			some, err = a.ACLs(ctx, tidy)
		}
		if err != nil {
			return all, err
		}
		for _, one := range some {
			if !seen[one] {
				seen[one], all = true, append(all, one)
			}
		}
	}
	return all, nil
}

// DeleteACLs deletes the ACLs that match these filters.
type DeleteACLs []admin.ACL

// Plan implements Planned.
func (d DeleteACLs) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	rows, err := FindACLs(ctx, a, d)
	plan := Plan{did(rows, "delete %s", count(len(rows), "ACL")), digest(rows)}
	if plan.Nothing {
		plan.Summary = "Nothing was deleted: no ACL matches."
	}
	return plan, err
}

// Apply implements Planned.
func (d DeleteACLs) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	plan, err := replan(ctx, a, d, token)
	if err != nil || plan.Nothing {
		return plan.Report, err
	}
	rows, err := a.DeleteExactACLs(ctx, plan.Rows.([]admin.ACL))
	return did(rows, "Deleted %s.", count(len(rows), "ACL")), err
}
