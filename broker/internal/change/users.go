package change

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin"
)

// findUser returns the user with a name.
func findUser(ctx context.Context, a *admin.Client, typed string) (string, []admin.User, error) {
	return exactOrTrimmed(typed, func(err error) bool { return errors.Is(err, admin.ErrNoUser) },
		func(name string) ([]admin.User, error) { return a.Users(ctx, name) })
}

// SetPassword creates a user if isNew is true, and otherwise changes a password. A password keeps its spaces.
func SetPassword(ctx context.Context, a *admin.Client, typed, password string, isNew bool) (Report, error) {
	name, summary := strings.TrimSpace(typed), "Created the user %s. ACLs give it access."
	if !isNew {
		name, _, _ = findUser(ctx, a, typed) // the change reports the same error
		summary = "Changed the password of %s."
	}
	user, err := a.SetPassword(ctx, name, password, isNew)
	if err != nil {
		return Report{}, err
	}
	return did([]admin.User{user}, summary, name), nil
}

// DeleteUser deletes the credentials of the user with this name.
type DeleteUser string

// Plan implements Planned.
func (d DeleteUser) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	name, rows, err := findUser(ctx, a, string(d))
	if err != nil {
		return Plan{}, err
	}
	plan := Plan{Report: did(rows, "delete the user %s and close that user's connections", name)}
	if isLastSuperUser(ctx, a, name) {
		plan.warn("%s is the last super user with a password; unless ACLs let another user alter the cluster, "+
			"only `streambus user create --data-dir DIR` on a broker's host can restore that access", name)
	}
	plan.Token = digest([]any{name, plan.Warnings})
	return plan, nil
}

// Apply implements Planned.
func (d DeleteUser) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	plan, err := replan(ctx, a, d, token)
	if err != nil {
		return Report{}, err
	}
	name := plan.Rows.([]admin.User)[0].User
	rules, _ := a.ACLs(ctx, admin.ACL{Principal: "User:" + name}) // first, because users may delete themselves
	if err := a.DeleteUser(ctx, name); err != nil {
		return Report{}, err
	}

	r := did([]admin.Result{{Kind: "user", Name: name, Done: "deleted"}}, "Deleted the user %s.", name)
	if len(rules) > 0 {
		r.warn("%d ACLs still name this user and would apply to a new user of that name; to delete them: "+
			"`streambus acl delete --allow User:%[2]s --deny User:%[2]s`", len(rules), name)
	}
	return r, nil
}

// isLastSuperUser reports whether no other super user has a password. It is false if the client may not find out.
func isLastSuperUser(ctx context.Context, a *admin.Client, name string) bool {
	brokers, _ := a.Brokers(ctx)
	if len(brokers) == 0 {
		return false
	}
	setting, _ := a.Settings(ctx, admin.Resource{Broker: strconv.Itoa(int(brokers[0].ID))}, true, "super.users")
	if len(setting) != 1 {
		return false
	}
	super := Names(strings.Split(setting[0].Value, ";")...)
	users, err := a.Users(ctx)
	return err == nil && slices.Contains(super, "User:"+name) &&
		!slices.ContainsFunc(users, func(u admin.User) bool { return u.User != name && slices.Contains(super, "User:"+u.User) })
}
