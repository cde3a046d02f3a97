package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// examine authorizes a request with a schema, and runs f on its examination against the local state.
func (s *Session) examine(ctx context.Context, op acl.Op, in Version, f func(Version, *examination) error) error {
	return s.r.fresh(ctx, func() error {
		want := in
		_, err := s.r.view(func(st *state) (err error) {
			want.Subject, err = s.resolve(st, op, in.Subject)
			return err
		})
		if err != nil {
			return err
		}
		if want.Schema, err = checkRequest(want.Subject, in.Schema); err != nil {
			return err
		}
		if want.blank() && op != acl.Write { // only a registration takes the latest version's text
			return errEmpty
		}
		var b basis
		_, err = s.r.view(func(st *state) error {
			b = st.basis(want)
			return s.authorizeReferences(st, want.Schema)
		})
		if err != nil {
			return err
		}
		return s.r.parser.examine(ctx, b, want.Schema, func(x *examination) error { return f(want, x) })
	})
}

// authorizeReferences checks that the user may read what a schema references, since registering it grants that.
func (s *Session) authorizeReferences(st *state, in *Schema) error {
	for _, r := range in.References {
		if to := in.target(r); !st.reachable(st.referrers[to], s.visible) {
			if err := s.authorize(acl.Describe, to.subject); err != nil {
				return err
			}
		}
	}
	return nil
}

// Lookup returns the version of a subject that equals a schema.
func (s *Session) Lookup(ctx context.Context, in Version, f Filter) (v Version, err error) {
	err = s.examine(ctx, acl.Describe, in, func(want Version, x *examination) (err error) {
		if f == Live {
			x.versions = x.live()
		}
		if len(x.versions) == 0 {
			return subjectNotFound(want.Subject)
		}
		var found bool
		if v, found, err = x.find(x.versions); found || err != nil {
			return err
		}
		x.inherit() // as a registration would
		if v, found, err = x.find(x.versions); found || err != nil {
			return err
		}
		return cmp.Or(x.parse(), Errorf(SchemaNotFound, "Schema not found"))
	})
	return v, err
}

// Check returns why a schema is incompatible with the version in.Number, which may be Latest. If that is 0, it checks
// as a registration would.
func (s *Session) Check(ctx context.Context, in Version) (reasons []string, err error) {
	err = s.examine(ctx, acl.Describe, in, func(want Version, x *examination) error {
		earlier := x.live()
		switch at := slices.IndexFunc(earlier, func(v Version) bool { return v.Number == in.Number }); {
		case in.Number == Latest:
			earlier = earlier[max(len(earlier)-1, 0):]
		case at >= 0:
			earlier = earlier[at : at+1]
		case in.Number > 0 && len(earlier) == 0:
			return subjectNotFound(want.Subject)
		case in.Number > 0:
			return versionNotFound(in.Number)
		default: // registering an existing version succeeds whatever has followed it
			if _, found, err := x.find(earlier); found || err != nil {
				return err
			}
		}
		if err := x.parseNew(); err != nil {
			return err
		}
		x.inherit()
		reasons, err = x.conflicts(earlier)
		return err
	})
	return reasons, err
}

// Register adds a schema to a subject, unless that has an equal one, and returns the version. in.ID is for IMPORT mode.
// If in.Number is Latest, only the latest version counts. Metadata or rules without a text take the latest version's.
func (s *Session) Register(ctx context.Context, in Version) (v Version, err error) {
	var w rpc.SchemaWrite
	err = s.examine(ctx, acl.Write, in, func(want Version, x *examination) (err error) {
		if err := checkSubject(want.Subject); err != nil {
			return err
		}
		if in.ID == 0 && in.Number == 0 { // the usual request, from each producer that starts
			if v, _, err = x.find(x.live()); err != nil || v.Schema != nil {
				return err
			}
		}
		// Latest travels beside the value, where a leader of an earlier release ignores it.
		w = rpc.SchemaWrite{Op: opRegister, Subject: want.Subject, Version: min(want.Number, 0)}
		want.Number = max(want.Number, 0)
		w.Value = string(encodeVersion(want))
		return nil
	})
	if err != nil || v.Schema != nil {
		return v, err
	}
	result, err := s.write(ctx, w)
	if err != nil {
		return Version{}, err
	}
	if v, err = decodeVersion(w.Subject, []byte(result.Value)); err == nil {
		v.defaultGUID()
	}
	return v, err
}

// DeleteVersion soft-deletes a version, or deletes a soft-deleted one permanently. It returns the version's number.
func (s *Session) DeleteVersion(ctx context.Context, subject string, number int32, permanent bool) (int32, error) {
	deleted, err := s.delete(ctx, rpc.SchemaWrite{Op: opDeleteVersion, Subject: subject, Version: number, Permanent: permanent})
	if len(deleted) == 0 {
		return 0, err
	}
	return deleted[0], nil
}

// DeleteSubject is DeleteVersion for all versions. It also deletes the subject's configuration and mode.
func (s *Session) DeleteSubject(ctx context.Context, subject string, permanent bool) ([]int32, error) {
	return s.delete(ctx, rpc.SchemaWrite{Op: opDeleteSubject, Subject: subject, Permanent: permanent})
}

func (s *Session) delete(ctx context.Context, w rpc.SchemaWrite) ([]int32, error) {
	subject, err := read(ctx, s.r, func(st *state) (string, error) {
		subject, err := s.resolve(st, acl.Delete, w.Subject)
		if err == nil && len(st.subjects[subject]) == 0 {
			err = subjectNotFound(subject)
		}
		return subject, err
	})
	if err != nil {
		return nil, err
	}
	w.Subject = subject
	result, err := s.write(ctx, w)
	return result.Versions, err
}

// DeleteContext deletes a context that has no versions, not even soft-deleted ones.
func (s *Session) DeleteContext(ctx context.Context, name string) error {
	scope := Qualify(name, "")
	err := s.authorizeAlter(scope)
	if err == nil {
		_, err = s.write(ctx, rpc.SchemaWrite{Op: opDeleteContext, Subject: scope})
	}
	return err
}

// SetConfig changes some fields of the configuration of a subject, a context or, for "", the registry. It returns them
// as they are stored.
func (s *Session) SetConfig(ctx context.Context, scope string, update Config) (Config, error) {
	err := s.authorizeAlter(scope)
	if err == nil {
		update, err = update.checked(scope)
	}
	if err == nil {
		_, err = s.write(ctx, rpc.SchemaWrite{Op: opSetConfig, Subject: scope, Value: string(mustJSON(update))})
	}
	return update, err
}

// DeleteConfig removes a scope's own configuration, and returns the one that applied.
func (s *Session) DeleteConfig(ctx context.Context, scope string) (old Config, err error) {
	err = s.reset(ctx, opDeleteConfig, scope, &old)
	return old, err
}

// SetMode sets a scope's mode. Without force, IMPORT requires that the scope has no live version.
func (s *Session) SetMode(ctx context.Context, scope string, m Mode, force bool) (Mode, error) {
	m = Mode(strings.ToUpper(string(m)))
	err := s.authorizeAlter(scope)
	if err == nil {
		_, err = s.write(ctx, rpc.SchemaWrite{Op: opSetMode, Subject: scope, Value: string(mustJSON(storedMode{m})), Force: force})
	}
	return m, err
}

// DeleteMode removes a scope's own mode, and returns the one that applied.
func (s *Session) DeleteMode(ctx context.Context, scope string) (Mode, error) {
	var old storedMode
	err := s.reset(ctx, opDeleteMode, scope, &old)
	return old.Mode, err
}

func (s *Session) reset(ctx context.Context, op, scope string, old any) error {
	if err := s.authorizeAlter(scope); err != nil {
		return err
	}
	result, err := s.write(ctx, rpc.SchemaWrite{Op: op, Subject: scope})
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(result.Value), old)
}

func (s *Session) authorizeAlter(scope string) (err error) {
	if isScope(scope) {
		err = s.authorizeCluster(acl.AlterConfigs)
	} else {
		err = s.authorize(acl.AlterConfigs, scope)
	}
	if err != nil {
		return err
	}
	return checkScope(scope)
}

// write submits an authorized write. Only the leader knows the mode for sure, so it enforces the permission to import.
func (s *Session) write(ctx context.Context, w rpc.SchemaWrite) (rpc.SchemaResult, error) {
	u := s.user
	w.Caller = rpc.Caller{Principal: u.Principal, Client: u.Client[:min(len(u.Client), maxSubject)], Host: u.Address,
		Listener: u.Listener, Mechanism: u.Mechanism}
	w.Import = s.acls.Allows(alterCluster.Op, alterCluster.Type, alterCluster.Name)
	result, err := s.r.write(ctx, w)
	if hasCode(err, Denied) {
		s.decide(alterCluster) // for the audit log
	}
	return result, err
}
