package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/streambus/streambus/wire/client/registryclient"
)

// A snapshot is built from the listings of subjects and versions, so reading those again cannot show that they omit something.
// checkComplete takes other routes: the listing of schemas, or else each subject's latest version, and lookups by ID, as a
// consumer makes them.

const (
	// maxIDGap is the longest run of unlisted IDs that is looked up in full. A healthy registry can have longer ones: a
	// failover skips a million IDs.
	maxIDGap = 10_000
	// idMargin is how many IDs are looked up at each end of a longer run. Registries assign IDs consecutively.
	idMargin = 50
	// idsBeyond is how many IDs are looked up after the last listed one, if the registry does not reveal its highest.
	idsBeyond = 1000
	// firstCloudID is where Confluent Cloud starts.
	firstCloudID = 100_001
)

// These are the values of ImportOptions.Waive.
const waiveIDs, waiveUnchecked, waiveDenied = "id", "id:unchecked", "id:denied"

// checkSource returns an error unless the source's snapshot is known to be complete, or the operator accepts the doubt.
func (m *importer) checkSource(ctx context.Context) error {
	if err := m.source.checkComplete(ctx, m.from); err != nil {
		return err
	}
	if m.o.adopting && !m.o.Prune {
		// The target has the source's topic, and keeps whatever the listings omit.
		clear(m.source.unverified)
	}
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(m.source.unverified)) {
		if !slices.Contains(m.o.Waive, name) && !slices.Contains(m.o.Waive, waiveIDs) {
			reasons = append(reasons, fmt.Sprintf("%s (--waive %s accepts that)", m.source.unverified[name], name))
		}
	}
	if len(reasons) > 0 {
		return fmt.Errorf("the source's listings may omit schemas: %s", strings.Join(reasons, ", and "))
	}
	return nil
}

// checkComplete returns an error if the registry has a version that the snapshot lacks. It sets s.unverified.
func (s *snapshot) checkComplete(ctx context.Context, r *Registry) error {
	s.unverified = map[string]string{}
	if err := s.checkLatest(ctx, r); err != nil {
		return err
	}
	contexts, err := list[string](ctx, r, "/contexts")
	if inconclusive(err) {
		return fmt.Errorf("list the source's contexts: %w", err)
	}
	known := map[string][]int{"": nil}
	for _, name := range contexts {
		if name != "." {
			known[":"+name+":"] = nil
		}
	}
	for _, v := range s.all {
		scope := registryclient.ContextOf(v.Subject)
		known[scope] = append(known[scope], v.ID)
	}
	for _, scope := range slices.Sorted(maps.Keys(known)) {
		if err := s.checkIDs(ctx, r, scope, slices.Sorted(slices.Values(known[scope]))); err != nil {
			return err
		}
	}
	return nil
}

// checkLatest finds a truncated listing of versions. Lookups by ID may not, because versions can share an ID.
func (s *snapshot) checkLatest(ctx context.Context, r *Registry) error {
	unconfirmed := map[string]bool{}
	for _, v := range s.all {
		if s.scopes[v.Subject].config["alias"] == nil {
			unconfirmed[v.Subject] = true
		}
	}
	check := func(k versionKey) error {
		if _, ok := s.versions[k]; !ok {
			return unlisted(SchemaVersion{Subject: k.subject, Version: k.version}.name())
		}
		return nil
	}
	for _, k := range s.latest {
		if err := check(k); err != nil {
			return err
		}
		delete(unconfirmed, k.subject)
	}
	return concurrently(ctx, slices.Sorted(maps.Keys(unconfirmed)), func(ctx context.Context, subject string) error {
		v, err := r.Version(ctx, subject, LatestVersion)
		if isNotFound(err) { // all its versions are soft-deleted
			return nil
		} else if err != nil {
			return fmt.Errorf("read the latest version of %s in the source: %w", scopeName(subject), err)
		}
		return check(versionKey{subject, v.Version})
	})
}

func unlisted(what string) error {
	return fmt.Errorf("the source has %s, which its listings omit; check that its user may read all subjects, and raise "+
		"its limit on the length of a listing", what)
}

// checkIDs looks up the sorted IDs that the snapshot has in one context, and those around them.
func (s *snapshot) checkIDs(ctx context.Context, r *Registry, scope string, known []int) error {
	get := func(ctx context.Context, id int, suffix string, out any) error {
		path := fmt.Sprintf("/schemas/ids/%d%s?deleted=true", id, suffix)
		if scope != "" {
			path += "&subject=" + url.QueryEscape(scope)
		}
		return r.call(ctx, http.MethodGet, path, nil, out)
	}
	// A denial reveals a schema only if the registry does not deny an unused ID too.
	unused := get(ctx, math.MaxInt32, "", nil)
	if inconclusive(unused) {
		return fmt.Errorf("look up an ID in the source: %w", unused)
	}
	ids, skipped := idsToLookUp(known, s.highest[scope])
	var denied, unanswered atomic.Int64
	var served atomic.Bool // a registry that finds no listed ID says nothing about the others
	err := concurrently(ctx, ids, func(ctx context.Context, id int) error {
		var uses []SchemaVersion
		err := get(ctx, id, "/versions", &uses)
		for _, v := range uses {
			if _, ok := s.versions[v.key()]; !ok && s.versions[versionKey{scope + v.Subject, v.Version}].ID != id {
				return unlisted(v.name())
			}
		}
		_, listed := slices.BinarySearch(known, id)
		if listed && isDenied(err) { // an unlisted subject may share the ID
			denied.Add(1)
			return nil
		}
		if err != nil && !inconclusive(err) && (listed && !served.Load() || !listed && !hasCode(err, schemaNotFound)) {
			// The registry does not tell which versions have an ID, but every registry serves its schema.
			err = get(ctx, id, "", nil)
			if !listed && (err == nil || isDenied(err) && !isDenied(unused)) {
				return unlisted(fmt.Sprintf("a schema with the ID %d", id))
			}
		}
		switch {
		case inconclusive(err):
			return fmt.Errorf("look up the ID %d in the source: %w", id, err)
		case isDenied(err):
			denied.Add(1)
		case listed && err == nil:
			served.Store(true)
		case !listed && err != nil && !isNotFound(err):
			unanswered.Add(1)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if n := denied.Load(); n > 0 {
		// No listing helps here, because the same permissions filter them all.
		s.unverified[waiveDenied] = fmt.Sprintf("its user may not look up %d IDs of %s, and so may lack access to some subjects", n, scopeName(scope))
	} else if len(known) > 0 && !served.Load() {
		unanswered.Store(int64(len(ids)))
	}
	if skipped += int(unanswered.Load()); skipped == 0 {
		return nil
	}
	confirmed, err := s.checkSchemaListing(ctx, r, scope, len(known))
	if !confirmed {
		s.unverified[waiveUnchecked] = fmt.Sprintf("neither lookups nor GET /schemas can check %d IDs of %s", skipped, scopeName(scope))
	}
	return err
}

// checkSchemaListing reports whether the listing of all schemas confirms that a context has only the snapshot's n versions.
func (s *snapshot) checkSchemaListing(ctx context.Context, r *Registry, scope string, n int) (confirmed bool, _ error) {
	query := "deleted=true"
	if scope != "" {
		query += "&subjectPrefix=" + url.QueryEscape(scope)
	}
	all, err := r.listSchemas(ctx, query)
	subjects := map[string]bool{}
	for _, v := range all {
		if _, ok := s.versions[v.key()]; !ok {
			return false, unlisted(v.name())
		}
		subjects[v.Subject] = true
		if registryclient.ContextOf(v.Subject) == scope {
			n--
		}
	}
	// One limit may have truncated both listings if they are equally long. A registry that pages has nothing after the end.
	var beyond []listedSchema
	if err == nil && len(all) == len(subjects) {
		err = r.call(ctx, http.MethodGet, fmt.Sprintf("/schemas?%s&offset=%d&limit=1", query, len(all)), nil, &beyond)
	}
	if inconclusive(err) {
		return false, fmt.Errorf("list the source's schemas: %w", err)
	}
	return err == nil && n == 0 && len(beyond) == 0, nil
}

// idsToLookUp returns the sorted known IDs and the unlisted ones that are looked up, and counts those that it skips below
// the last ID. highest is 0 if unknown.
func idsToLookUp(known []int, highest int) (ids []int, skipped int) {
	last := slices.Max(append([]int{highest}, known...))
	anchors, end := slices.Concat(known, []int{highest, firstCloudID}), last
	if highest == 0 {
		anchors, end = append(anchors, last+idsBeyond), math.MaxInt32
	}
	slices.Sort(anchors)
	next := 1
	through := func(id int) {
		for ; next <= min(id, end); next++ {
			ids = append(ids, next)
		}
	}
	for _, id := range anchors {
		if id-next > maxIDGap {
			through(next + idMargin - 1)
			skipped += max(min(id-idMargin, last)-next, 0)
			next = id - idMargin
		}
		through(id)
	}
	through(next + idMargin - 1)
	return ids, skipped
}
