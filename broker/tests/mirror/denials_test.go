package mirror

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
)

// A DENY that makes the mirror read-only on the source must not lock it out of the target.
func TestOwnDenialIsNotMirrored(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	b.setACL("ALLOW", "ANONYMOUS", "WRITE", "TRANSACTIONAL_ID", "__streambus_mirror")
	a.setACL("ALLOW", "*", "ALL", "TOPIC", "*")
	own, other := a.setACL("DENY", "ANONYMOUS", "WRITE", "TOPIC", "*"), a.setACL("DENY", "app", "WRITE", "TOPIC", "*")
	b.takeOver(a)
	b.write("app-1", "open")
	if acls, err := b.ACLs(b.ctx, admin.ACL{}); err != nil || slices.Contains(acls, own) || !slices.Contains(acls, other) {
		t.Errorf("the target's ACLs: %v, %v", acls, err)
	}
}

func TestOwnGrantIsNotRevoked(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	b.setACL("ALLOW", "ANONYMOUS", "WRITE", "TRANSACTIONAL_ID", "__streambus_mirror")
	a.setACL("ALLOW", "*", "ALL", "TOPIC", "*")
	own, other := a.setACL("ALLOW", "ANONYMOUS", "READ", "TOPIC", "*"), a.setACL("ALLOW", "app", "READ", "TOPIC", "*")
	b.catchUp(a)
	for _, acl := range []admin.ACL{own, other} {
		_, err := a.DeleteACLs(a.ctx, acl)
		a.must(err)
	}
	b.catchUp(a)
	if acls, err := b.ACLs(b.ctx, admin.ACL{}); err != nil || !slices.Contains(acls, own) || slices.Contains(acls, other) {
		t.Errorf("the target's ACLs: %v, %v", acls, err)
	}
}

// An operator stops a topic's only producer with a DENY, which follows.
func TestDenialOfTheProducer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.setACL("ALLOW", "ANONYMOUS", "WRITE", "TRANSACTIONAL_ID", "__streambus_mirror")
	a.setACL("ALLOW", "ANONYMOUS", "ALL", "TOPIC", "*")
	a.setACL("ALLOW", "app", "ALL", "TOPIC", "*")
	b.catchUp(a)
	deny := a.setACL("DENY", "app", "WRITE", "TOPIC", "app-1")
	_, err := b.Cutover(b.ctx, a.Client, standbyOptions)
	wantError(t, err, "no application may WRITE")
	b.wantFenced("app-2")
	c := startSite(t, openACLs...)
	c.setACL("ALLOW", "ANONYMOUS", "WRITE", "TRANSACTIONAL_ID", "__streambus_mirror")
	wantError(t, c.forceVerified(a), "because of DENY User:app WRITE on TOPIC app-1")
	_, err = b.DeleteACLs(b.ctx, deny)
	b.must(err)
	b.takeOver(a)
	b.write("app-1", "open")
}

// The source is lost before a mirror has compared access again.
func TestDenialAfterTheLastComparison(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.setACL("ALLOW", "*", "ALL", "TOPIC", "*")
	b.catchUp(a)
	b.setACL("DENY", "*", "WRITE", "TOPIC", "app-1")
	_, err := b.force(lost(t))
	wantError(t, err, "no application may WRITE")
}

// A DENY for every user would keep even a forced cutover from writing the last records, or the mirror's state.
func TestDenialOfEveryone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, topic := range []string{"*", "app-1"} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			a, b := startOpenSites(t)
			a.setACL("ALLOW", "*", "ALL", "TOPIC", "*")
			a.write("app-1", "last")
			a.setACL("DENY", "*", "WRITE", "TOPIC", topic)
			waiver := "acl:DENY User:* WRITE on TOPIC " + topic
			wantError(t, b.Mirror(b.ctx, a.Client, admin.MirrorOptions{Until: true, ACLs: true}), waiver)
			_, err := b.force(lost(t))
			wantError(t, err, waiver)
			c := startSite(t, openACLs...)
			_, err = c.Cutover(c.ctx, a.Client, admin.MirrorOptions{ACLs: true, Waive: []string{waiver}})
			c.must(err)
			for _, target := range []*site{b, c} {
				target.write("app-1", "open")
				target.want("app-1", "last open")
			}
		})
	}
}
