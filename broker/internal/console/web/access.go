package web

import (
	"cmp"
	"errors"
	"net/netip"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/aclclient"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/twmb/franz-go/pkg/kerr"
)

// aclTable is the data of the block "acls".
type aclTable struct {
	table[admin.ACL]
	Unenforced bool // the cluster has no authorizer
}

func (r *request) aclTable(filter admin.ACL) (aclTable, error) {
	rules, err := r.admin.ACLs(r.ctx, filter)
	if errors.Is(err, kerr.SecurityDisabled) {
		return aclTable{Unenforced: true}, nil
	}
	text := func(a admin.ACL) string {
		return strings.Join([]string{a.Principal, a.Permission, words(a.Operation), words(a.Resource), a.Name, a.Host}, " ")
	}
	return aclTable{table: tableOf(r, rules, text, orders[admin.ACL]{
		"principal": func(a, b admin.ACL) int { return cmp.Compare(a.Principal, b.Principal) },
		"resource":  func(a, b admin.ACL) int { return cmp.Compare(a.Resource+a.Name, b.Resource+b.Name) },
	})}, err
}

func aclsPage(r *request) (any, error) { return r.aclTable(admin.ACL{Principal: r.Param("principal")}) }

func usersPage(r *request) (any, error) {
	users, err := r.admin.Users(r.ctx)
	return tableOf(r, users, func(u admin.User) string { return u.User }, nil), err
}

// quotaRow is a line of the list of quotas.
type quotaRow struct {
	admin.Quota
	Limit string // with its unit
}

func quotasPage(r *request) (any, error) {
	quotas, err := r.admin.Quotas(r.ctx, nil)
	rows := make([]quotaRow, len(quotas))
	for i, q := range quotas {
		rows[i] = quotaRow{q, formatCount(q.Value) + "/s"}
		if strings.HasSuffix(q.Key, "_byte_rate") {
			rows[i].Limit = formatRate(q.Value)
		} else if strings.HasSuffix(q.Key, "_percentage") {
			rows[i].Limit = formatCount(q.Value) + "% of a core"
		}
	}
	return tableOf(r, rows, func(q quotaRow) string { return q.Entity + " " + q.Key }, nil), err
}

var (
	resourceTypes = []string{"topic", "group", "transactional-id", "cluster"}
	operations    = []string{"read", "write", "create", "delete", "alter", "describe", "describe-configs", "alter-configs",
		"cluster-action", "idempotent-write"}
)

// check is the data of the page that explains a permission.
type check struct {
	Operations, Resources []string
	Unenforced            bool
	Answers               []answer
	Command               string
}

type answer struct {
	Principal string
	acl.Answer
}

// checkPage evaluates the ACLs like `streambus acl why`.
func checkPage(r *request) (any, error) {
	for _, values := range r.query {
		values[0] = strings.TrimSpace(values[0])
	}
	page := &check{Operations: operations, Resources: resourceTypes}
	set, principals, err := aclclient.Load(r.ctx, r.admin)
	if page.Unenforced = errors.Is(err, kerr.SecurityDisabled); page.Unenforced {
		return page, nil
	} else if err != nil || r.Param("user") == "" {
		return page, err
	}
	user, resource, name := aclclient.Principal(r.Param("user")), r.Param("resource"), r.Param("name")
	if resource == "cluster" {
		name = acl.ClusterName
	}
	asked, err := acl.Parse(resource, "literal", name, user, acl.Wildcard, r.Param("operation"), "allow")
	if err != nil {
		r.warn(invalid("Choose an operation and a resource, and enter the resource's name."))
		return page, nil
	}
	host, err := netip.ParseAddr(r.Param("host"))
	if err != nil && r.Param("host") != "" {
		r.warn(invalid("%q is not an IP address.", r.Param("host")))
		return page, nil
	}
	if user != acl.AllUsers {
		principals = []string{user}
	}
	if len(principals) > pageRows {
		r.warn(invalid("Only the first %d of %d principals are shown. The command lists all.", pageRows, len(principals)))
	}
	groups := aclclient.Groups(strings.Split(r.Param("groups"), ";")) // LDAP names contain commas
	if len(groups) > 0 {
		if warning, _ := r.admin.GroupACLsWarning(r.ctx); warning != "" { // the answers are worth showing without it
			r.warn(invalid("%s", warning))
		}
	}
	for _, p := range principals[:min(len(principals), pageRows)] {
		for _, a := range set.Check(p, host, asked.Op, asked.Type, name, groups...) {
			page.Answers = append(page.Answers, answer{p, a})
		}
	}
	command := streambus("acl why", r.Param("user"), r.Param("operation"))
	if resource == "topic" {
		command.operands = append(command.operands, name)
	} else {
		command.resource(resource, name)
	}
	page.Command = command.flag("--member-of", groups...).flag("--host", r.Param("host")).String()
	return page, nil
}

// resource adds the flag that selects an ACL resource.
func (c *commandLine) resource(kind, name string) *commandLine {
	if kind == "cluster" {
		return c.on("--cluster")
	}
	return c.flag(quote("--"+kind), cmp.Or(name, "NAME"))
}
