package web

import (
	"cmp"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/console/aclclient"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

var passwordField = field{Name: "password", Label: "Password", Kind: "password", Required: true, Exact: true,
	Help: "The cluster stores only SCRAM credentials, from which the password cannot be read."}

var createUserForm = &form{
	name: "create-user", section: "Access", title: "Create user",
	fields: []field{{Name: "user", Label: "Name", Required: true, Example: "alice"}, passwordField},
	needs:  onCluster(acl.Alter), back: always("/access/users"),
	command: func(v values) string { return streambus("user create", cmp.Or(v["user"], "NAME")).String() },
	apply: func(r *request, v values) (change.Report, error) {
		return change.SetPassword(r.ctx, r.admin, v["user"], v["password"], true)
	},
}

var passwordForm = &form{
	name: "password", section: "Access", title: "Change password",
	subject: []string{"user"}, fields: []field{passwordField},
	needs: onCluster(acl.Alter), back: always("/access/users"),
	command: func(v values) string { return streambus("user password", v["user"]).String() },
	apply: func(r *request, v values) (change.Report, error) {
		return change.SetPassword(r.ctx, r.admin, v["user"], v["password"], false)
	},
}

var deleteUserForm = &form{
	name: "delete-user", section: "Access", title: "Delete user", label: "Delete",
	about:   "Deletes the user's credentials and closes its connections. Its ACLs and quotas remain.",
	subject: []string{"user"}, confirm: "user",
	needs: onCluster(acl.Alter), back: always("/access/users"),
	command: func(v values) string { return streambus("user delete", v["user"]).String() },
	plan:    func(_ *request, v values) change.Planned { return change.DeleteUser(v["user"]) },
}

// roles are the choices of operation that stand for several.
var roles = map[string]map[string][]string{"produce": aclclient.Produce, "consume": aclclient.Consume}

var createACLForm = &form{
	name: "create-acl", section: "Access", title: "Create ACL",
	fields: []field{
		{Name: "principal", Label: "User", Required: true, Example: "alice", Help: "A user's name, or `*` for all users."},
		{Name: "permission", Label: "Permission", Options: []string{"allow", "deny"}, Help: "Deny overrides allow."},
		{Name: "operation", Label: "Operation", Options: slices.Concat([]string{"consume", "produce"}, operations, []string{"all"}),
			Help: "`consume` and `produce` are all that such a client needs on a topic. A consumer also needs `read` on its group."},
		{Name: "resource", Label: "Resource", Options: resourceTypes},
		{Name: "name", Label: "Resource name", Example: "orders", Help: "`*` matches all names. The cluster needs none."},
		{Name: "prefixed", Label: "Match every name that starts with it", Kind: "checkbox"},
		{Name: "host", Label: "Client address", Example: "any", Help: "An IP address or a CIDR range."},
	},
	needs: onCluster(acl.Alter), back: always("/access"),
	command: func(v values) string { return aclCommand("acl create", v) },
	apply: func(r *request, v values) (change.Report, error) {
		one, role := aclOf(v), roles[v["operation"]]
		if role == nil {
			return change.CreateACLs(r.ctx, r.admin, []admin.ACL{one})
		} else if v["resource"] != "topic" {
			return change.Report{}, invalid("`%s` applies to a topic. Choose a single operation for other resources.", v["operation"])
		}
		var all []admin.ACL
		for _, one.Operation = range role["TOPIC"] {
			if aclclient.InRole(one.Operation, one.Permission) {
				all = append(all, one)
			}
		}
		return change.CreateACLs(r.ctx, r.admin, all)
	},
	next: func(_ *request, v values) string { return pathTo("/access", "principal", aclOf(v).Principal) },
}

var deleteACLForm = &form{
	name: "delete-acl", section: "Access", title: "Delete ACL", label: "Delete", danger: true,
	about:   "The change applies at once, also to clients that are connected.",
	subject: []string{"principal", "permission", "operation", "resource", "name", "pattern", "host"},
	needs:   onCluster(acl.Alter), back: always("/access"),
	command: func(v values) string { return aclCommand("acl delete", v) },
	plan: func(_ *request, v values) change.Planned {
		a := aclOf(v)
		if strings.Contains(v["principal"], ":") { // as it is stored, even if its type is a mistake
			a.Principal = v["principal"]
		}
		return change.DeleteACLs{a}
	},
}

func aclOf(v values) admin.ACL {
	a := admin.ACL{Principal: aclclient.Principal(v["principal"]), Permission: v["permission"], Operation: v["operation"],
		Resource: v["resource"], Name: v["name"], Pattern: cmp.Or(v["pattern"], "literal"), Host: cmp.Or(v["host"], acl.Wildcard)}
	if v["prefixed"] != "" {
		a.Pattern = "prefixed"
	}
	if a.Resource == "cluster" {
		a.Name = acl.ClusterName
	}
	return a
}

func aclCommand(subcommand string, v values) string {
	c := streambus(subcommand).flag(quote("--"+v["permission"]), cmp.Or(v["principal"], "USER"))
	if roles[v["operation"]] != nil {
		c.on("--" + v["operation"])
	} else {
		c.flag("--operation", v["operation"])
	}
	c.resource(v["resource"], v["name"])
	if aclOf(v).Pattern == "prefixed" {
		c.on("--prefixed")
	}
	return c.flag("--host", v["host"]).String()
}

// defaultEntity selects the default quota of an entity type, as admin.Entity prints it.
const defaultEntity = "<default>"

var setQuotaForm = &form{
	name: "set-quota", section: "Access", title: "Set quota",
	about: "A quota applies on each broker to a user, a client ID, both, or an IP address. `<default>` stands for each one without a quota of its own.",
	fields: []field{
		{Name: "user", Label: "User", Example: "alice"},
		{Name: "client-id", Label: "Client ID"},
		{Name: "ip", Label: "IP address", Help: "Only for `connection_creation_rate`."},
		{Name: "key", Label: "Quota", Options: append(admin.QuotaKeys(nil), admin.QuotaKeys(admin.Entity{"ip": ""})...)},
		{Name: "value", Label: "Limit", Required: true, Example: "10MB", Help: "Per second. Byte rates take a unit."},
	},
	needs: onCluster(acl.AlterConfigs), back: always("/access/quotas"),
	command: func(v values) string {
		return streambus("cluster quotas set", v["key"]+"="+cmp.Or(v["value"], "LIMIT")).entity(entityOf(v)).String()
	},
	apply: func(r *request, v values) (change.Report, error) {
		if len(entityOf(v)) == 0 {
			return change.Report{}, invalid("Enter a user, a client ID or an IP address.")
		}
		return change.SetQuotas(r.ctx, r.admin, entityOf(v), []string{v["key"] + "=" + v["value"]}, false)
	},
}

var removeQuotaForm = &form{
	name: "remove-quota", section: "Access", title: "Remove quota", label: "Remove", danger: true,
	subject: []string{"entity", "key"},
	needs:   onCluster(acl.AlterConfigs), back: always("/access/quotas"),
	command: func(v values) string {
		return streambus("cluster quotas remove", v["key"]).entity(parseEntity(v["entity"])).String()
	},
	apply: func(r *request, v values) (change.Report, error) {
		return change.RemoveQuotas(r.ctx, r.admin, parseEntity(v["entity"]), []string{v["key"]}, false)
	},
}

func entityOf(v values) admin.Entity {
	e := admin.Entity{}
	for _, kind := range admin.EntityTypes {
		if name := v[kind]; name == defaultEntity {
			e[kind] = ""
		} else if name != "" {
			e[kind] = name
		}
	}
	return e
}

// parseEntity reverses admin.Entity.String, which puts a client ID before a user. Names may contain commas.
func parseEntity(text string) admin.Entity {
	kind, name, _ := strings.Cut(text, "=")
	v := values{kind: name}
	if client, user, both := strings.Cut(name, ",user="); both && kind == "client-id" {
		v = values{kind: client, "user": user}
	}
	return entityOf(v)
}

// entity adds the flags that select a quota entity.
func (c *commandLine) entity(e admin.Entity) *commandLine {
	for _, kind := range admin.EntityTypes {
		if name, ok := e[kind]; name != "" {
			c.flag("--"+kind, name)
		} else if ok {
			c.on("--" + kind + "-default")
		}
	}
	return c
}
