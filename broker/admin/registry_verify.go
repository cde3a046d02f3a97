package admin

import (
	"cmp"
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
// checkComplete takes two other routes: the listing of schemas, and lookups by ID, as a consumer makes them.

// idMargin is how many IDs are looked up on each side of a known one. Registries assign IDs consecutively, so an omitted
// schema lies near a listed one, the first ID or the highest. The whole range can span millions of unused IDs.
const idMargin = 50

// checkComplete returns an error if the registry has a version that the snapshot lacks.
func (s *snapshot) checkComplete(ctx context.Context, r *Registry) error {
	for _, k := range s.latest {
		if _, ok := s.versions[k]; !ok {
			return unlisted(SchemaVersion{Subject: k.subject, Version: k.version}.name())
		}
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

func unlisted(what string) error {
	return fmt.Errorf("the source has %s, which its listings omit; check that its user may read all subjects, and raise "+
		"its limit on the length of a listing", what)
}

// checkIDs looks up the sorted IDs that the snapshot has in one context, and their neighbours.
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
	return concurrently(ctx, idsAround(known, s.highest[scope]), func(ctx context.Context, id int) error {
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

// idsAround returns the IDs within idMargin of 0, of the sorted known ones and of the highest, which is 0 if unknown.
func idsAround(known []int, highest int) (ids []int) {
	next := 1
	for _, id := range slices.Concat([]int{0}, known, []int{highest}) {
		for next = max(next, id-idMargin); next <= min(id+idMargin, cmp.Or(highest, math.MaxInt32), math.MaxInt32); next++ {
			ids = append(ids, next)
		}
	}
	return ids
}
