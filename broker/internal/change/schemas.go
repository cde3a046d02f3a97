package change

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/wire/schema"
)

// CutVersion parses SUBJECT@VERSION, or a subject alone, which means its latest version.
func CutVersion(text string) (subject string, version int) {
	if at := strings.LastIndexByte(text, '@'); at >= 0 {
		number := strings.TrimSpace(text[at+1:])
		if n, err := strconv.ParseInt(number, 10, 32); err == nil && n > 0 {
			return strings.TrimSpace(text[:at]), int(n)
		} else if number == "latest" {
			text = text[:at]
		}
	}
	return strings.TrimSpace(text), admin.LatestVersion
}

// References parses items of the form NAME=SUBJECT[@VERSION]. Each import of the schema that they do not name stands for
// the latest version of the subject with its name.
func References(t schema.Type, text string, items []string) (all []admin.SchemaReference, err error) {
	for _, item := range items {
		name, target, _ := strings.Cut(item, "=")
		ref := admin.SchemaReference{Name: strings.TrimSpace(name)}
		ref.Subject, ref.Version = CutVersion(target)
		if ref.Name == "" || ref.Subject == "" {
			return nil, invalid("reference %.100q: must be NAME=SUBJECT or NAME=SUBJECT@VERSION", item)
		}
		all = append(all, ref)
	}

	imports, _ := schema.Imports(t, text) // the registry judges the text
	for _, name := range imports {
		if !slices.ContainsFunc(all, func(r admin.SchemaReference) bool { return r.Name == name }) {
			all = append(all, admin.SchemaReference{Name: name, Subject: name, Version: admin.LatestVersion})
		}
	}
	return all, nil
}

// VersionRow is a version without its schema.
type VersionRow struct {
	Subject string      `json:"subject"`
	Version int         `json:"version"`
	ID      int         `json:"id"`
	Type    schema.Type `json:"type"`
	State   string      `json:"state"`
}

// VersionRows returns the rows of versions.
func VersionRows(versions ...admin.SchemaVersion) (rows []VersionRow) {
	for _, v := range versions {
		rows = append(rows, VersionRow{v.Subject, v.Version, v.ID, v.Type, "active"})
		if v.Deleted {
			rows[len(rows)-1].State = "soft-deleted"
		}
	}
	return rows
}

// Registered reports the version that a registration has returned, which may have existed before.
func Registered(v admin.SchemaVersion) Report {
	return did(VersionRows(v), "The schema is version %d of %s, with the ID %d.", v.Version, v.Subject, v.ID)
}

// NoSubject reports a compatibility check that had nothing to compare with. A registry calls that compatible.
func NoSubject(subject string) Report {
	return Report{Nothing: true,
		Summary: fmt.Sprintf("No such subject: %s. Nothing was compared; the schema would be its first version.", subject)}
}

// ErrNoSchema reports that a subject or a version does not exist.
var ErrNoSchema = errors.New("no such schema")

// DeleteSchema deletes a subject or one of its versions. The command reaches the registry over HTTP and the console
// directly, so each supplies the two calls.
type DeleteSchema struct {
	Subject   string
	Version   int // a number, admin.LatestVersion, or 0 for all
	Permanent bool

	List   func(ctx context.Context, subject string, deleted bool) ([]admin.SchemaVersion, error)
	Delete func(ctx context.Context, subject string, version int, permanent bool) ([]int, error)
}

// deletedSchema is the row of a DeleteSchema.
type deletedSchema struct {
	Subject  string `json:"subject"`
	Versions []int  `json:"versions"`
	State    string `json:"state"`
}

// Plan implements Planned.
func (d DeleteSchema) Plan(ctx context.Context, _ *admin.Client) (Plan, error) {
	subject, versions, err := exactOrTrimmed(d.Subject, func(err error) bool { return err != nil },
		func(subject string) ([]admin.SchemaVersion, error) {
			return d.List(ctx, subject, d.Permanent && d.Version != admin.LatestVersion)
		})
	if err != nil {
		return Plan{}, err
	}
	if d.Version == admin.LatestVersion {
		versions = versions[max(len(versions)-1, 0):]
	} else if d.Version != 0 {
		versions = slices.DeleteFunc(versions, func(v admin.SchemaVersion) bool { return v.Version != d.Version })
	}
	if len(versions) == 0 {
		return Plan{}, fmt.Errorf("%w: %s has no version %d; `streambus schema list %[2]s` lists the versions", ErrNoSchema, subject, d.Version)
	}
	rows := VersionRows(versions...)
	return Plan{did(rows, "delete %s", d.describe(len(rows), subject)), digest(rows)}, nil
}

func (d DeleteSchema) describe(versions int, subject string) string {
	if d.Permanent {
		subject += " permanently"
	}
	return count(versions, "version") + " of " + subject
}

// Apply implements Planned.
func (d DeleteSchema) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	plan, err := replan(ctx, a, d, token)
	if err != nil {
		return Report{}, err
	}
	first := plan.Rows.([]VersionRow)[0]
	if d.Version != 0 {
		d.Version = first.Version
	}
	row := deletedSchema{Subject: first.Subject, State: "soft-deleted"}
	if d.Permanent {
		row.State = "deleted"
	}
	if row.Versions, err = d.Delete(ctx, row.Subject, d.Version, d.Permanent); err != nil {
		return Report{}, err
	}
	return did([]deletedSchema{row}, "Deleted %s.", d.describe(len(row.Versions), row.Subject)), nil
}
