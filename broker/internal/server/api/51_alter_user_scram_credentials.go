package api

import (
	"bytes"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// alterUserScramCredentials sets and deletes SCRAM credentials. It clones the salt and salted password, because the
// buffer is reused.
func alterUserScramCredentials(r *request) (listen.Pending, error) {
	var req wire.AlterUserSCRAMCredentialsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	var upserts []meta.ScramUpsert
	for _, u := range req.Upsertions {
		upserts = append(upserts, meta.ScramUpsert{
			User: u.Name, Mechanism: meta.Mechanism(u.Mechanism), Iterations: u.Iterations, Salt: bytes.Clone(u.Salt),
			SaltedPassword: bytes.Clone(u.SaltedPassword),
		})
	}
	var deletes []meta.ScramKey
	for _, d := range req.Deletions {
		deletes = append(deletes, meta.ScramKey{User: d.Name, Mechanism: meta.Mechanism(d.Mechanism)})
	}

	resp := new(wire.AlterUserSCRAMCredentialsResponse)
	if denied := r.authorizeCluster(acl.Alter); denied != nil {
		var users []string
		for _, d := range deletes {
			users = append(users, d.User)
		}
		for _, u := range upserts {
			users = append(users, u.User)
		}
		for _, user := range uniqueNames(users) {
			resp.Results = append(resp.Results,
				wire.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)})
		}
		return r.respond(resp), nil
	}

	for _, done := range r.s.Store.Users().Alter(r.ctx, upserts, deletes) {
		if done.Err == nil {
			r.auditChange("credentials altered", "user", done.User)
		}
		resp.Results = append(resp.Results, wire.AlterUserSCRAMCredentialsResponseResult{
			User: done.User, ErrorCode: r.s.codeOf(done.Err), ErrorMessage: message(done.Err),
		})
	}
	return r.respond(resp), nil
}

func retryAlterUserScramCredentials(_, partial wire.Message) mergeFunc {
	// The controller applies all valid changes together, so the whole request is retried.
	results := partial.(*wire.AlterUserSCRAMCredentialsResponse).Results
	return retryWhole(slices.ContainsFunc(results, func(r wire.AlterUserSCRAMCredentialsResponseResult) bool {
		return r.ErrorCode == wire.CodeNotController
	}))
}

func markAlterUserScramCredentials(resp wire.Message) {
	m := resp.(*wire.AlterUserSCRAMCredentialsResponse)
	for i := range m.Results {
		replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeResourceNotFound)
	}
}
