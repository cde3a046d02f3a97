package schema

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// A Catalog decodes the first catalogSamples records of each ID, and keeps at most maxCatalogText of a topic's schemas.
const (
	catalogSamples = 100
	maxCatalogText = 16 << 20
)

// Catalog collects the schemas of a topic's records. Other binary data can start like a schema ID, and another registry
// can have the same ID, so a schema counts only if it decodes most of its samples, and is doubtful if chance can explain
// that. It is not safe for concurrent use.
type Catalog struct {
	// registry is nil if the catalog has only the schemas of a capture.
	registry *Registry
	topic    string
	// metadata has the declared formats, and the parts that are already judged.
	metadata capture.Metadata
	parts    [capture.Parts]catalogPart
	text     int
	err      error
}

type catalogPart struct {
	// entries holds nil for an ID that the registry lacks.
	entries map[string]*catalogEntry
	// missing counts those IDs by their class, so that other binary data cannot use up the lookups.
	missing map[idClass]int
	// likely counts the records with a likely ID, and unknown those of them without an entry.
	records, likely, unknown int64
	// undecoded is that of capture.PartMetadata.
	undecoded int64
	// unchecked says that the small ID of some data of an integer's size was not looked up.
	unchecked bool
	// endings describes all data of that size, undecodedEndings that which no schema decodes, and unknownEndings that without an entry.
	endings, undecodedEndings, unknownEndings capture.Endings
	// latest is the ID of the latest version of the part's subject. It is nil until a class has used up its lookups.
	latest []byte
}

// idClass says whether an ID is as small as a registry's, and whether its data has the size of an integer.
type idClass struct{ small, integer bool }

type catalogEntry struct {
	capture.Schema
	parsed           *schema.Schema
	samples, decoded int
	// proven says that the schema decodes data that cannot be integers, and fitsIntegers that it decodes data that can.
	proven, fitsIntegers bool
}

// Catalog returns a catalog for a topic whose metadata has no schemas yet.
func (r *Registry) Catalog(topic string, m capture.Metadata) *Catalog {
	c := newCatalog(topic, m)
	c.registry = r
	return c
}

// Recatalog returns a catalog that judges the schemas of a capture's unjudged parts, and looks up no others.
func Recatalog(topic string, m capture.Metadata) *Catalog {
	c := newCatalog(topic, m)
	for _, s := range m.Schemas {
		s.Inline = false // Data that is now declared binary may have been its only inline use.
		c.insert(s)
	}
	return c
}

func newCatalog(topic string, m capture.Metadata) *Catalog {
	c := &Catalog{topic: topic, metadata: m}
	for p := range c.parts {
		c.parts[p] = catalogPart{entries: map[string]*catalogEntry{}, missing: map[idClass]int{}}
	}
	return c
}

// Err returns the first failure of the registry, after which the catalog is incomplete.
func (c *Catalog) Err() error { return c.err }

// entry returns the entry of the ID that data seems to have, or nil.
func (c *Catalog) entry(ctx context.Context, p capture.Part, data, header []byte) *catalogEntry {
	part, id := &c.parts[p], capture.SchemaID(data, header)
	e, known := part.entries[string(id)]
	if known || id == nil || c.err != nil {
		return e
	}

	class := idClass{small: capture.LikelySchemaID(id, nil), integer: len(data) == capture.IntegerSize}
	if part.missing[class] >= maxFailedLookups {
		// The latest schema of the part's own subject deserves a lookup even if other data has used them up.
		latest := c.latestID(ctx, p)
		if !bytes.Equal(id, latest) {
			part.unchecked = part.unchecked || (header == nil && capture.HasIDOrIsInteger(data))
			return nil
		}
	}
	e = c.lookUp(ctx, p, id)
	if e == nil {
		part.entries[string(id)] = nil
		part.missing[class]++
	}
	return e
}

// lookUp adds the entry of an ID from the registry. It returns nil if there is none, or the catalog has failed.
func (c *Catalog) lookUp(ctx context.Context, p capture.Part, id []byte) *catalogEntry {
	if c.registry == nil {
		return nil
	}
	s := capture.Schema{Part: p, ID: bytes.Clone(id)}
	found, err := c.registry.fetch(ctx, c.topic, &s)
	switch {
	case err != nil:
		c.fail(p, err)
	case found:
		return c.insert(s)
	}
	return nil
}

// insert adds the entry of a schema. It returns nil if the catalog has failed.
func (c *Catalog) insert(s capture.Schema) *catalogEntry {
	parsed, err := s.Parse()
	if err != nil {
		c.fail(s.Part, err)
		return nil
	}
	c.text += parsed.Size()
	if c.text > maxCatalogText {
		c.err = fmt.Errorf("the schemas of topic %s exceed %dMiB", c.topic, maxCatalogText>>20)
		return nil
	}

	e := &catalogEntry{Schema: s, parsed: parsed}
	c.parts[s.Part].entries[string(s.ID)] = e
	return e
}

func (c *Catalog) fail(p capture.Part, err error) {
	c.err = fmt.Errorf("a %s schema of topic %s: %w", p, c.topic, err)
}

// latestID returns the capture.SchemaID of the latest version of a part's subject. It asks the registry only once, and
// returns nil without one.
func (c *Catalog) latestID(ctx context.Context, p capture.Part) []byte {
	part := &c.parts[p]
	if part.latest == nil && c.registry != nil {
		v, _, err := c.registry.latest(ctx, p.Subject(c.topic))
		if err != nil {
			c.err = fmt.Errorf("the latest %s schema of topic %s: %w", p, c.topic, err)
		}
		part.latest = schema.AppendHeader(nil, uint32(v.ID)) // No data has the ID 0 of a missing version.
	}
	return part.latest
}

// fetch completes a schema that has its part and ID, and reports whether the registry has it.
func (r *Registry) fetch(ctx context.Context, topic string, s *capture.Schema) (found bool, err error) {
	defer r.client.Close()
	frame, _ := schema.ReadFrame(s.ID, nil) // The ID is valid.
	subject := s.Part.Subject(topic)
	s.Definition, err = r.result(r.client.SchemaByID(ctx, frame.String(), subject))
	// A registry with ACLs denies an ID that it lacks, and an old one has no path for GUIDs.
	if registryclient.IsMissing(err) || registryclient.HasStatus(err, http.StatusForbidden) ||
		(frame.ByGUID && registryclient.HasStatus(err, http.StatusNotFound)) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	_, imports, err := r.complete(ctx, subject, s.Definition)
	if err != nil {
		return false, err
	}
	for _, i := range imports {
		s.References = append(s.References, i.Version)
	}
	var versions []registryclient.Version
	path := fmt.Sprintf("/schemas/ids/%d/versions?deleted=true&subject=%s", s.Definition.ID, url.QueryEscape(s.Definition.Subject))
	err = r.client.Call(ctx, http.MethodGet, path, nil, &versions)
	if isRefusal(err) {
		// Not every registry or account can list the subjects of an ID.
		return true, nil
	}
	s.Subjects = map[string]int{}
	for _, v := range versions {
		s.Subjects[v.Subject] = v.Version
	}
	return true, err
}

// isRefusal reports whether a working registry has declined an authenticated request.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*registryclient.StatusError](err)
	return ok && e.Status/100 == 4 && e.Status != http.StatusUnauthorized && e.Status != http.StatusTooManyRequests
}

// Add notes the schemas of a record.
func (c *Catalog) Add(ctx context.Context, r *capture.Record) {
	for p := range capture.Parts {
		data, header, part := *r.Data(p), r.SchemaHeader(p), &c.parts[p]
		if data == nil || c.metadata.Parts[p].Judged {
			continue
		}
		part.records++
		if c.metadata.IsBinary(r, p) {
			continue
		}
		e := c.entry(ctx, p, data, header)
		if capture.LikelySchemaID(data, header) {
			part.likely++
			if e == nil {
				part.unknown++
			}
		}

		if capture.CanBeIntegers(data, header) {
			part.addIntegers(e, data)
		} else if e != nil && (e.samples < catalogSamples || !e.proven) {
			decodes := e.decodes(data, header)
			e.proven = e.proven || decodes
			e.sample(decodes)
		}
		if e != nil {
			e.Inline = e.Inline || header == nil
		}
	}
}

// addIntegers notes data that can be integers. e is the entry of its ID, or nil. All such data is decoded, because any of it
// can decode by chance.
func (part *catalogPart) addIntegers(e *catalogEntry, data []byte) {
	part.endings.Add(data)
	decodes := e != nil && e.decodes(data, nil)
	if decodes {
		e.fitsIntegers = true
		e.sample(true)
		return
	}

	part.undecoded++
	part.undecodedEndings.Add(data)
	switch {
	case e == nil:
		part.unknownEndings.Add(data)
	case len(data) != capture.IntegerSize: // One integer is no evidence against a schema.
		e.sample(false)
	}
}

// mayLackSchemas reports whether data of an integer's size can have schemas that the catalog lacks.
func (part *catalogPart) mayLackSchemas() bool {
	// If a schema rejects fewer records than a tenth, they are more likely corrupt.
	rejectsMany := part.undecodedEndings.LookEncoded() && 10*int64(part.undecodedEndings.Encoded) >= part.records
	return part.unchecked || part.unknownEndings.LookEncoded() || rejectsMany
}

func (e *catalogEntry) decodes(data, header []byte) bool {
	frame, _ := schema.ReadFrame(data, header) // The data has an ID.
	_, err := e.parsed.Decode(nil, frame)
	return err == nil
}

func (e *catalogEntry) sample(decodes bool) {
	if e.samples == catalogSamples {
		return
	}
	e.samples++
	if decodes {
		e.decoded++
	}
}

// HasIntegers reports whether the added data of an integer's size ends as integers do.
func (c *Catalog) HasIntegers(p capture.Part) bool { return c.parts[p].endings.AreIntegers() }

// Metadata returns the topic's metadata with the schemas of the added records, and with what is unresolved or in doubt.
func (c *Catalog) Metadata() capture.Metadata {
	m := c.metadata
	m.Schemas = slices.DeleteFunc(slices.Clone(m.Schemas), func(s capture.Schema) bool { return !m.Parts[s.Part].Judged })
	for p := range capture.Parts {
		part, format := &c.parts[p], m.Parts[p].Format
		if m.Parts[p].Judged {
			continue
		}
		schemas, unresolved := part.describe(p, format)
		unchecked := part.mayLackSchemas()

		// A declared format leaves no doubt.
		if format != "" && unchecked {
			unresolved, unchecked = fmt.Sprintf("the registry lacks or cannot decode some IDs of the %ss", p), false
		}
		for i := range schemas {
			schemas[i].Doubtful = schemas[i].Doubtful && format == ""
		}
		m.Schemas = append(m.Schemas, schemas...)
		m.Parts[p] = capture.PartMetadata{Unresolved: unresolved, Unchecked: unchecked, Undecoded: part.undecoded, Format: format, Judged: true}
	}
	return m
}

// describe returns the part's schemas, and what they lack.
func (part *catalogPart) describe(p capture.Part, format capture.Format) (schemas []capture.Schema, unresolved string) {
	if part.unknown > 0 {
		unresolved = fmt.Sprintf("the registry lacks or denies the schema IDs of %d of %d %ss", part.unknown, part.records, p)
	}
	for _, id := range slices.Sorted(maps.Keys(part.entries)) {
		e := part.entries[id]
		if e == nil || e.samples == 0 {
			continue
		}
		e.Proven, e.Doubtful = e.proven && e.decodesMost(), e.isDoubtful()
		if e.decodesMost() || e.Doubtful {
			schemas = append(schemas, e.Schema)
		}
		if !e.decodesMost() {
			unresolved = fmt.Sprintf("the registry's %s does not decode the records with that ID", &e.Schema)
		}
	}

	// In a part that has no schemas, a few records can start like an ID by chance.
	hasSchemas := len(schemas) > 0 || format == capture.WithSchema
	if !hasSchemas && 100*part.likely <= part.records {
		return schemas, ""
	}
	return schemas, unresolved
}

func (e *catalogEntry) decodesMost() bool { return 2*e.decoded >= e.samples }

// isDoubtful reports whether chance can explain data that the schema decodes. Nothing rules that out for data that can be
// integers, because a topic can change its serializer and keep its subject.
func (e *catalogEntry) isDoubtful() bool { return e.fitsIntegers || (e.proven && !e.decodesMost()) }
