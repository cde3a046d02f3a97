package api

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// member returns a session authenticated as a user with groups.
func (f *fixture) member(user string, groups ...string) *session {
	s := f.as(user)
	s.setIdentity(&Identity{Principal: "User:" + user, Groups: groups, Mechanism: "OAUTHBEARER"})
	return s
}

// forwarded is like raw, but the request and its caller take the way between two brokers.
func (f *fixture) forwarded(t *testing.T, s *session, version int16, m wire.Message) []byte {
	t.Helper()
	client, request, err := rpc.DecodeForward(rpc.EncodeForward(s.caller.asForwarded(), frameOf(version, m)))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := f.Forwarded(t.Context(), client, request)
	if err != nil {
		t.Fatalf("%v %d: %v", m.Key(), version, err)
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(resp))), resp...)
}

// For every row of the table, a group's allow and deny rules act like a user's, also when the request is forwarded.
func TestGroupPermissions(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, r := range Served() {
		needs := table[r.Key].permissions
		if len(needs) == 0 {
			continue
		}
		t.Run(r.Key.String(), func(t *testing.T) { // not parallel: their fixtures would stay in the heap, which later tests measure
			direct := func(f *fixture, v int16, m wire.Message) []byte {
				return f.raw(t, f.member("some", "staff", "team"), v, m)
			}
			forwarded := func(f *fixture, v int16, m wire.Message) []byte {
				return f.forwarded(t, f.member("some", "staff", "team"), v, m)
			}
			check := func(what string, ofUser, ofGroups []acl.Rule) exposure {
				want := exposureUnder(t, r.Key, ofUser, direct)
				if got := exposureUnder(t, r.Key, ofGroups, direct); got != want {
					t.Errorf("%s: the group gets %+v, and the user %+v", what, got, want)
				}
				if got := exposureUnder(t, r.Key, ofGroups, forwarded); got != want {
					t.Errorf("%s, forwarded: the group gets %+v, and the user %+v", what, got, want)
				}
				return want
			}
			own := rulesOf("User:some", acl.Allow, needs)
			allowed := check("allow", own, rulesOf("Group:team", acl.Allow, needs))
			denied := check("deny", slices.Concat(own, rulesOf("User:some", acl.Deny, needs)),
				slices.Concat(own, rulesOf("Group:team", acl.Deny, needs)))
			if allowed == denied {
				t.Errorf("the sample requests do not tell allow from deny: %+v", allowed)
			}
		})
	}
}
