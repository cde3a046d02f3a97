package change

import (
	"context"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/admin"
)

// Redrive produces the jobs of dead letters again. It sets the options' Letters and Warn itself.
type Redrive struct {
	Options admin.RedriveOptions
	Letters string            // see admin.ParseLetters; empty means all
	Warn    func(text string) // optional; gets each warning at once, instead of the report
}

// Run redrives the letters, or lists them in a dry run, and says how many remain.
func (d Redrive) Run(ctx context.Context, a *admin.Client) (r Report, err error) {
	o := d.Options
	o.Group, o.Topic, o.Warn = groupNamed(ctx, a, o.Group), strings.TrimSpace(o.Topic), d.Warn
	if o.Warn == nil {
		o.Warn = func(text string) { r.warn("%s", text) }
	}
	o.Letters, err = admin.ParseLetters(d.Letters)
	if err != nil {
		return r, err
	}

	rows, err := a.Redrive(ctx, o)
	r.Rows, r.Nothing = rows, len(rows) == 0
	jobs := 0
	for _, row := range rows {
		if row.Status == admin.StatusRedriven || row.Status == admin.StatusPending {
			jobs++
		}
	}
	switch {
	case r.Nothing && err != nil:
		return r, err
	case r.Nothing:
		r.Summary = fmt.Sprintf("Nothing was redriven: group %s has no pending dead letters that match.", o.Group)
		return r, nil
	case o.DryRun:
		r.Summary = "redrive " + count(jobs, "job")
		return r, err
	}

	r.Summary = fmt.Sprintf("Redrove %s.", count(jobs, "job"))
	if left, err := a.PendingLetters(ctx, o); err == nil {
		r.Summary += fmt.Sprintf(" The group has %s left.", count(left, "pending dead letter"))
	} else {
		o.Warn(fmt.Sprintf("more dead letters may be pending: %v", err))
	}
	return r, err
}

// Plan implements Planned. The token names the letters that can be redriven.
func (d Redrive) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	d.Options.DryRun, d.Options.Progress = true, nil
	r, err := d.Run(ctx, a)
	rows, _ := r.Rows.([]admin.Redriven)
	var possible []string
	for _, row := range rows {
		if row.Status == admin.StatusPending || row.Status == admin.StatusDuplicate {
			possible = append(possible, row.Letter)
		}
	}
	if len(possible) == 0 {
		return Plan{Report: r}, err
	}
	if err != nil {
		r.warn("%v", err)
	}

	if len(possible) == d.Options.Max {
		d.Options.Topic = strings.TrimSpace(d.Options.Topic)
		pending, err := a.PendingLetters(ctx, d.Options)
		if err != nil {
			return Plan{}, err
		}
		r.Summary += fmt.Sprintf(", and leave %s for another redrive", count(max(pending-len(possible), 0), "pending dead letter"))
	}
	letters, err := admin.ParseLetters(strings.Join(possible, ","))
	return Plan{r, letters.String()}, err
}

// Apply implements Planned. It skips the letters that another redrive has handled since the preview.
func (d Redrive) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	if letters, err := admin.ParseLetters(token); err != nil || len(letters) == 0 {
		return Report{}, errToken
	}
	d.Letters = token
	return d.Run(ctx, a)
}
