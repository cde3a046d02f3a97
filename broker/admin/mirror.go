package admin

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/mirror"
)

// MirrorOptions select what is mirrored from another cluster. Records keep their offsets, timestamps, headers and
// batches, so committed offsets are valid on both clusters.
type MirrorOptions struct {
	Topics   []string // names, or patterns like orders-*; none: all whose names do not begin with _, and _schemas except in Cutover
	Replicas int      // replication factor of new topics; 0: the source's, but at least the cluster's default
	ACLs     bool     // mirror ACLs too
	Quotas   bool     // mirror client quotas too
	Until    bool     // end when the target has caught up with an idle source, and verify
	Force    bool     // Cutover proceeds despite differences, and needs nothing from the source
	Waive    []string // differences that verification accepts: the Kind of a MirrorCheck, or Kind:Name, where Name may be a pattern

	// Rehearse makes Cutover and SwitchMirror mirror and check while the source's clients run, and open nothing. They fail
	// for whatever would block them, except lag.
	Rehearse bool
	// OpenDeleted makes a forced Cutover open the copies of topics that the source has deleted too.
	OpenDeleted bool
	// KeepDeleted is the least time that the target keeps the copy of a deleted topic. 0 selects DefaultKeepDeleted.
	KeepDeleted time.Duration

	// Show receives the progress once a second, and each note once. It may be nil.
	Show func(rows []MirrorRow, notes []string)
	// Report receives the verification table with which Until and Cutover end. It may be nil.
	Report func([]MirrorCheck)
	// Observe receives the status once a second. It may be nil.
	Observe func(MirrorStatus)
}

// DefaultKeepDeleted is the default of MirrorOptions.KeepDeleted.
const DefaultKeepDeleted = mirror.DefaultKeepDeleted

// MirrorStatus says how far the target is from being able to take over.
type MirrorStatus struct {
	Topics          []MirrorRow
	OffsetsCaughtUp time.Time // when the committed offsets of all groups were last mirrored; zero if they have not been
	MissingUsers    int       // SCRAM users of the source that the target lacks; -1 if unknown

	// Differences are those that lag does not explain and that Waive does not cover, including missing permissions.
	Differences []MirrorCheck
	// DeletedTopics counts the topics that the source has deleted, and whose copies the target still keeps.
	DeletedTopics int
}

// MirrorRow is the progress of one topic.
type MirrorRow struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Copied     int64  `json:"copied"`      // records since the call began
	Lag        int64  `json:"lag"`         // offsets that the target lacks; never 0 while LagUnknown
	Groups     int    `json:"groups"`      // with committed offsets in the topic
	LagUnknown bool   `json:"lag_unknown"` // a partition has not been fetched yet, or its last fetch failed
	Error      string `json:"error"`       // why the topic, or one of its partitions, is not being mirrored

	CaughtUp time.Time `json:"-"` // when the target last had all of the source's records; zero if it has not had them
}

// MirrorCheck is one comparison of the source with the target.
type MirrorCheck struct {
	Kind   string `json:"kind"` // topic, partition, setting, override, broker, group, acl, access, quota or rollback
	Name   string `json:"name"`
	Source string `json:"source"` // of a partition: START..END/CHECKSUM of the last batch
	Target string `json:"target"`
	Result string `json:"result"` // ok, note, differs or waived
	Detail string `json:"detail"` // what differs, and what to do
}

// ErrMirrorDiffers reports that a consumer or producer would see a difference between the source and the target, or that
// this could not be ruled out.
var ErrMirrorDiffers = mirror.ErrDifferent

// Mirror replicates topics, with their settings and committed offsets, from another cluster into this one until ctx ends.
// With o.Until it returns once this cluster has caught up, and an earlier end of ctx is an error. It resumes where any
// earlier call has stopped, and waits out transient errors. A topic that fails does not stop the others.
func (c *Client) Mirror(ctx context.Context, from *Client, o MirrorOptions) error {
	options, err := o.options()
	if err != nil {
		return err
	}
	return mirror.Run(ctx, from.asSource(), c.asTarget(), options)
}

// VerifyMirror compares the mirrored topics, committed offsets and ACLs of both clusters, and changes nothing. The error
// beside the rows is ErrMirrorDiffers if any of them differs, or if Cutover would be refused.
func (c *Client) VerifyMirror(ctx context.Context, from *Client, o MirrorOptions) ([]MirrorCheck, error) {
	options, err := o.options()
	if err != nil {
		return nil, err
	}
	checks, err := mirror.Verify(ctx, from.asSource(), c.asTarget(), options)
	return mirrorChecks(checks), err
}

// Cutover mirrors until the source's producers have stopped, verifies the result, and then lets producers write to the
// topics of this cluster. If verification finds a difference, no topic is cut over.
func (c *Client) Cutover(ctx context.Context, from *Client, o MirrorOptions) ([]Result, error) {
	options, err := o.options()
	if err != nil {
		return nil, err
	}
	topics, err := mirror.Cutover(ctx, from.asSource(), c.asTarget(), options)
	return topicResults(topics, "turned_over"), err
}

// SwitchMirror exchanges the roles of a StreamBus primary and this cluster, its standby: it fences the primary's topics, cuts
// over, and reverses the primary. Producers may keep running. After an interruption, another call finishes the switch.
func (c *Client) SwitchMirror(ctx context.Context, from *Client, o MirrorOptions) ([]Result, error) {
	options, err := o.options()
	if err == nil && o.Force {
		err = fmt.Errorf("%w: a switch cannot be forced", ErrOptions)
	}
	if err != nil {
		return nil, err
	}
	topics, err := mirror.Switch(ctx, from.asSource(), c.asTarget(), options)
	return topicResults(topics, "switched"), err
}

func topicResults(topics []string, done string) (all []Result) {
	for _, name := range topics {
		all = append(all, Result{"topic", name, done})
	}
	return all
}

// MirrorACLs returns the ACLs that the principal of a mirror needs on its source and on its target. For ReverseMirror and
// SwitchMirror it needs the target's on both clusters.
func MirrorACLs(o MirrorOptions, principal string) (source, target []ACL, err error) {
	options, err := o.options()
	for _, a := range mirror.Permissions(options, principal, false) {
		source = append(source, decodeACL(a))
	}
	for _, a := range mirror.Permissions(options, principal, true) {
		target = append(target, decodeACL(a))
	}
	return source, target, err
}

// MirrorBack writes the records that were produced here since the cutover to the original cluster, at the same offsets,
// with the committed offsets. No other producer may write to these topics there.
func (c *Client) MirrorBack(ctx context.Context, to *Client, o MirrorOptions) error {
	options, err := o.options()
	if err != nil {
		return err
	}
	streambus, original := c.asTarget(), to.asSource()
	streambus.Name, original.Name = "StreamBus", "original cluster"
	return mirror.Failback(ctx, streambus, original, options)
}

// user returns the name with which the client authenticates, if it uses a password.
func (c *Client) user() string {
	if c.o.file != nil {
		return c.o.file.User
	}
	return c.o.User
}

func (c *Client) asTarget() *mirror.Cluster {
	return &mirror.Cluster{Name: "target", User: c.user(), Client: c.kgo, Timeout: c.o.Timeout, Explain: c.explain}
}

// sourceFlags turns advice about connection flags into advice about the source's.
var sourceFlags = strings.NewReplacer("--bootstrap-server", "--from", "--tls", "--from-tls", "--sasl", "--from-sasl")

func (c *Client) asSource() *mirror.Cluster {
	return &mirror.Cluster{Name: "source", User: c.user(), Client: c.kgo, Timeout: c.o.Timeout, Explain: func(what string, err error) error {
		err = c.explain(what, err)
		return advised{err, sourceFlags.Replace(err.Error())}
	}}
}

func (o MirrorOptions) options() (mirror.Options, error) {
	out := mirror.Options{Topics: o.Topics, Replicas: o.Replicas, ACLs: o.ACLs, Once: o.Until, Force: o.Force,
		Rehearse: o.Rehearse, OpenDeleted: o.OpenDeleted, KeepDeleted: o.KeepDeleted}
	switch {
	case o.Rehearse && o.Force:
		return out, fmt.Errorf("%w: a forced cutover cannot be rehearsed; the mirror's /readyz says whether it would succeed", ErrOptions)
	case o.OpenDeleted && !o.Force:
		return out, fmt.Errorf("%w: --open-deleted needs --force", ErrOptions)
	case o.KeepDeleted < 0:
		return out, fmt.Errorf("%w: the time to keep deleted topics is negative", ErrOptions)
	}
	for _, pattern := range o.Topics {
		if _, err := path.Match(pattern, ""); err != nil {
			return out, fmt.Errorf("%w: the pattern %q: %w", ErrOptions, pattern, err)
		}
	}
	for _, text := range o.Waive {
		w, err := mirror.ParseWaiver(text)
		if err != nil {
			return out, fmt.Errorf("%w: %w", ErrOptions, err)
		}
		out.Waivers = append(out.Waivers, w)
	}
	if o.Replicas < 0 || o.Replicas > 1<<15-1 {
		return out, fmt.Errorf("%w: the replication factor must be from 1 to 32767, not %d", ErrOptions, o.Replicas)
	}
	if o.Show != nil {
		out.Show = func(rows []mirror.Row, notes []string) { o.Show(mirrorRows(rows), notes) }
	}
	out.Quotas = o.Quotas
	if o.Observe != nil {
		out.Observe = func(s mirror.Status) {
			o.Observe(MirrorStatus{mirrorRows(s.Rows), s.OffsetsCaughtUp, s.MissingUsers, mirrorChecks(s.Differences), s.DeletedTopics})
		}
	}
	if o.Report != nil {
		out.Report = func(checks []mirror.Check) { o.Report(mirrorChecks(checks)) }
	}
	return out, nil
}

func mirrorRows(rows []mirror.Row) []MirrorRow {
	out := make([]MirrorRow, len(rows))
	for i, r := range rows {
		out[i] = MirrorRow{Topic: r.Topic, Partitions: r.Partitions, Copied: r.Records, Lag: r.Lag, Groups: r.Groups,
			LagUnknown: r.LagUnknown, CaughtUp: r.CaughtUp}
		if r.Err != nil {
			out[i].Error = r.Err.Error()
		}
	}
	return out
}

func mirrorChecks(checks []mirror.Check) []MirrorCheck {
	out := make([]MirrorCheck, len(checks))
	for i, c := range checks {
		out[i] = MirrorCheck{c.Kind, c.Name, c.Source, c.Target, c.Result, c.Detail}
	}
	return out
}
