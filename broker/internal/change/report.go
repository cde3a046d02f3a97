package change

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

// A Report says what a change did. With an error, it says what was done before.
type Report struct {
	Summary  string // sentences with the counts
	Nothing  bool   // nothing matched, which is neither a success nor an error
	Rows     any    // a slice of structs with JSON tags, or nil
	Warnings []string
}

// Len returns the number of rows.
func (r Report) Len() int {
	if r.Rows == nil {
		return 0
	}
	return reflect.ValueOf(r.Rows).Len()
}

// Table returns the names of the columns, and the cells of at most limit rows.
func (r Report) Table(limit int) (columns []string, rows [][]string) {
	if r.Len() == 0 {
		return nil, nil
	}
	all := reflect.ValueOf(r.Rows)
	for field := range all.Type().Elem().Fields() {
		name := field.Tag.Get("json")
		columns = append(columns, strings.ToUpper(name[:1])+strings.ReplaceAll(name[1:], "_", " "))
	}

	for i := range min(all.Len(), limit) {
		var cells []string
		for _, value := range all.Index(i).Fields() {
			cells = append(cells, cellOf(value))
		}
		rows = append(rows, cells)
	}
	return columns, rows
}

func cellOf(v reflect.Value) string {
	const maxRunes = 300 // a record's key may have megabytes
	switch {
	case (v.CanInt() && v.Int() == -1) || (v.CanFloat() && v.Float() == -1) || (v.Kind() == reflect.String && v.Len() == 0):
		return "–"
	case v.CanInt():
		return humanize.Count(v.Int())
	case v.CanFloat() && v.Float() >= 1000 && v.Float() < 1<<62:
		return humanize.Count(int64(v.Float()))
	case v.Kind() == reflect.Slice:
		return strings.Trim(fmt.Sprint(v), "[]")
	}
	cell := fmt.Sprint(v)
	if short := fmt.Sprintf("%.*s", maxRunes, cell); len(short) < len(cell) {
		return short + "…"
	}
	return cell
}

func (r *Report) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// did reports rows with a summary. Without rows it reports that nothing was changed.
func did[T any](rows []T, format string, args ...any) Report {
	if len(rows) == 0 {
		return nothing[T]("Nothing was changed.")
	}
	return Report{Summary: fmt.Sprintf(format, args...), Rows: rows}
}

// nothing reports an empty table of T.
func nothing[T any](format string, args ...any) Report {
	return Report{Summary: fmt.Sprintf(format, args...), Nothing: true, Rows: []T{}}
}

// A Plan is the preview of a change. Unless Nothing is set, its Summary completes the words "This will".
type Plan struct {
	Report
	Token string // what Apply needs to do exactly this
}

// Planned is a change with a preview.
type Planned interface {
	// Plan checks everything that the change would touch, and changes nothing.
	Plan(ctx context.Context, a *admin.Client) (Plan, error)
	// Apply does what the plan with that token showed. If the plan no longer holds, it fails with ErrStale.
	Apply(ctx context.Context, a *admin.Client, token string) (Report, error)
}

// ErrStale reports that the cluster has changed since a preview.
var ErrStale = errors.New("nothing was changed, because the preview is out of date")

var errToken = invalid("the preview is malformed; request it again")

// digest is the token of a plan that Apply can compute again.
func digest(of any) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%#v", of))) }

// replan computes a plan again, and requires it to have the same token.
func replan(ctx context.Context, a *admin.Client, p Planned, token string) (Plan, error) {
	plan, err := p.Plan(ctx, a)
	if err == nil && plan.Token != token {
		return Plan{}, fmt.Errorf("%w; request a new one", ErrStale)
	}
	return plan, err
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", admin.ErrOptions, fmt.Errorf(format, args...))
}

// count formats a number with its noun.
func count[N int | int64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Count(int64(n)) + " " + noun
}

// named formats a noun with one or more names.
func named(noun string, names []string) string {
	if len(names) != 1 {
		noun += "s"
	}
	return "the " + noun + " " + text.Abridge(names, 20, ", ")
}

func namesOf(rows []admin.Result) (names []string) {
	for _, r := range rows {
		names = append(names, r.Name)
	}
	return names
}
