package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/streambus/streambus/internal/registryclient"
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

// checkComplete returns an error if the registry has a version that the snapshot lacks.
func (s *snapshot) checkComplete(ctx context.Context, r *Registry) error {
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
	s.skippedIDs += skipped
	return concurrently(ctx, ids, func(ctx context.Context, id int) error {
		var uses []SchemaVersion
		err := get(ctx, id, "/versions", &uses)
		for _, v := range uses {
			if _, ok := s.versions[v.key()]; !ok && s.versions[versionKey{scope + v.Subject, v.Version}].ID != id {
				return unlisted(v.name())
			}
		}
		_, listed := slices.BinarySearch(known, id)
		if err != nil && !inconclusive(err) && !listed && !hasCode(err, schemaNotFound) {
			// The registry does not tell which versions have an ID, but every registry serves its schema.
			err = get(ctx, id, "", nil)
			if err == nil || (hasStatus(err, http.StatusForbidden) && !hasStatus(unused, http.StatusForbidden)) {
				return unlisted(fmt.Sprintf("a schema with the ID %d", id))
			}
		}
		if inconclusive(err) {
			return fmt.Errorf("look up the ID %d in the source: %w", id, err)
		}
		return nil
	})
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
