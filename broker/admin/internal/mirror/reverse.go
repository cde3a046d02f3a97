package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/wire/client/groups"
)

// ReverseOptions say what Reverse may do. Of Options it uses Topics, Replicas, ACLs, Waivers and the notes of Show.
type ReverseOptions struct {
	Options
	Save   string // the directory for the records that only the target has; without it, no topic is deleted
	DryRun bool
}

// Reversed is what Reverse has done with a topic.
type Reversed struct {
	Topic                        string
	Action                       string // kept, deleted, already_reversed or absent; would_keep or would_delete in a dry run
	Unmirrored, Aborted, History int64  // records that the source lacks
	Bytes                        int64  // of a topic that is deleted, and so copied again
}

// reverser is one run of Reverse. Its source is the new primary.
type reverser struct {
	*mirror
	save    string
	dryRun  bool
	primary string // the source's cluster ID
	former  string // the target's
	brokers int    // of the target
}

// reverseTopic is a topic of the former primary that Reverse has to do with.
type reverseTopic struct {
	*topic
	takeover topicRecord // the source's record, if that is about the target's topic
	next     reversal    // pending
	related  bool        // the source's logs began as copies of the target's
	kept     bool
}

// Reverse makes a former primary a valid target for a mirror of the cluster that took over from it. It fences the topics,
// and keeps those that are a prefix of the source's. It replaces the others with empty mirror topics, or deletes them if
// the source has none, after it has saved every record that the source lacks. A topic that fails does not stop the others,
// and each step can be repeated.
func Reverse(ctx context.Context, source, target *Cluster, o ReverseOptions) ([]Reversed, error) {
	o.Rehearse = false
	r := &reverser{mirror: newMirror(source, target, o.Options, forReverse), save: o.Save, dryRun: o.DryRun}
	defer r.showNotes()
	topics, errs, err := r.plan(ctx)
	if err != nil {
		return nil, err
	}
	pending := slices.DeleteFunc(slices.Clone(topics), func(t *reverseTopic) bool { return t.action == actionNone })
	if len(pending) > 0 {
		if err := r.silence(ctx, pending); err != nil {
			return nil, errors.Join(append(errs, err)...)
		}
	} else { // a hidden topic may still be pending
		errs = append(errs, r.checkReversible(ctx, nil))
	}

	var rows []Reversed
	var finished []*reverseTopic
	for _, t := range topics {
		if t.action == actionNone {
			rows = append(rows, Reversed{Topic: t.name, Action: "already_reversed"})
		} else if row, err := r.convert(ctx, t); err != nil {
			errs = append(errs, err)
		} else {
			rows, finished = append(rows, row), append(finished, t)
		}
	}
	if len(finished) > 0 && !r.dryRun {
		if err := retry(ctx, target.Timeout, func() error { return r.resetState(ctx, finished) }); err != nil {
			errs = append(errs, fmt.Errorf("%w; run the command again to finish it", err))
		}
	}
	return rows, errors.Join(errs...)
}

// convert turns one fenced topic into a mirror topic. Its error says how far that got.
func (r *reverser) convert(ctx context.Context, t *reverseTopic) (row Reversed, err error) {
	row = Reversed{Topic: t.name, Action: "absent"}
	if t.action != actionFinish {
		err = retry(ctx, r.target.Timeout, func() (err error) {
			row, err = r.reverse(ctx, t)
			return err
		})
	}
	r.showNotes()
	if err != nil {
		return row, fmt.Errorf("topic %s is kept, and is not ready to be mirrored: %w", t.name, err)
	}
	if r.dryRun || t.source == nil {
		return row, nil
	}
	if !t.kept {
		if err := retry(ctx, r.target.Timeout, func() error { return r.recreate(ctx, t) }); err != nil {
			return row, fmt.Errorf("topic %s is deleted, and is not ready to be mirrored: %w", t.name, err)
		}
	}
	if err := retry(ctx, r.target.Timeout, func() error { return r.follow(ctx, t) }); err != nil {
		return row, fmt.Errorf("topic %s lacks the source's settings; run the command again: %w", t.name, err)
	}
	return row, nil
}

// describeSource returns the topic as the source has it now, or nil if it still has none.
func (r *reverser) describeSource(ctx context.Context, t *reverseTopic) (*side, error) {
	now, err := r.source.describe(ctx, t.name) // by name, so a topic that is hidden does not pass for a deleted one
	if err != nil || cmp.Or(now, &side{}).id != cmp.Or(t.source, &side{}).id {
		return nil, cmp.Or(err, permanentf("it was deleted or created on the source meanwhile; run the command again"))
	}
	return now, nil
}

func (r *reverser) showNotes() {
	if notes := r.progress.takeNotes(); r.Show != nil && len(notes) > 0 {
		r.Show(nil, notes)
	}
}

// plan returns the selected topics that need a reversal or have had one, and the failures of single topics.
func (r *reverser) plan(ctx context.Context) (topics []*reverseTopic, errs []error, err error) {
	source, err := r.source.metadata(ctx)
	if err != nil {
		return nil, nil, err
	}
	target, err := r.target.metadata(ctx)
	if err == nil {
		err = errors.Join(r.store.refresh(ctx), r.theirs.refresh(ctx))
	}
	r.primary, r.former = source.clusterID, target.clusterID
	if err == nil && r.primary == r.former {
		err = errors.New("--from and --bootstrap-server name the same cluster")
	}
	if err != nil {
		return nil, nil, err
	}
	for _, all := range []map[string]*side{source.topics, target.topics} {
		maps.DeleteFunc(all, func(name string, _ *side) bool {
			return clusterOwn(name) || len(r.selection) > 0 && !r.selection.includes(name)
		})
	}
	r.source.describeSettings(ctx, source.topics)
	r.target.describeSettings(ctx, target.topics)
	r.brokers = len(target.brokers)
	names := slices.AppendSeq(slices.AppendSeq(r.selection.literals(), maps.Keys(source.topics)), maps.Keys(target.topics))
	for key, pending := range r.store.reversals {
		if key.Cluster == r.primary && pending.Pending != "" && r.selection.admits(key.Name) {
			names = append(names, key.Name)
		}
	}
	checks := r.inspect(ctx, forReverse, &snapshot{targetCluster: r.former}, stage{without: needsFence})
	errs = append(errs, refusal(checks))
	for _, c := range checks {
		// A hidden topic must not pass for a deleted one.
		names = slices.DeleteFunc(names, func(name string) bool { return name == c.Name })
	}
	slices.Sort(names)
	var all []*topic
	for _, name := range slices.Compact(names) {
		t := &topic{name: name, source: source.topics[name], target: target.topics[name]}
		t.record = r.store.recordOf(topicKey(name), t.target)
		t.history = historyOf(name, r.primary, r.former, r.store.state, r.theirs.state)
		t.decide(commandReverse)
		all = append(all, t)
	}
	limitReversal(all, r.selection, r.theirs.selectionsOf(r.former))
	var deletions []entry
	for _, t := range all {
		// The mirror of the new direction must know of the deletion too, if it selects the topic by name.
		if t.deletedBeforeCutover() && !r.dryRun {
			deletions = append(deletions, entry{topicKey(t.name), topicRecord{SourceCluster: r.primary, Deleted: t.theirs.Deleted}})
		}
		switch t.action {
		case actionRefuse:
			errs = append(errs, t.err)
		case actionSkip:
			if t.err != nil {
				r.progress.noteTopic(t.name, t.err.Error())
			}
		default:
			topics = append(topics, newReverseTopic(t))
		}
	}
	if len(topics) == 0 {
		return nil, nil, errors.Join(append(errs, errors.New("no topic has been cut over from this cluster to the source: "+
			"--from names the new primary, and --bootstrap-server the former one"))...)
	}
	return topics, errs, r.store.write(ctx, deletions)
}

func newReverseTopic(t *topic) *reverseTopic {
	x := &reverseTopic{topic: t, takeover: topicRecord{CutoverEnds: []int64{}}} // nothing was mirrored
	x.next = t.reversal
	if t.target == nil || t.action == actionFinish {
		x.takeover.Overrides = t.theirs.Overrides
	} else {
		x.next = reversal{Pending: t.target.id.String(), Replicas: t.target.replicas, Settings: t.target.settings.own()}
		if t.takenOver() && t.theirs.SourceID == t.target.id.String() {
			x.takeover, x.related = t.theirs, t.describesSource()
		}
	}
	x.next.Generation, x.next.SourceID = t.theirReversal.Generation+1, t.theirs.TargetID
	return x
}

// localGroups returns the cluster's groups and their offsets.
func (c *Cluster) localGroups(ctx context.Context) (map[string]groups.Listed, map[string]committed, error) {
	listed, err := c.listAllGroups(ctx)
	offsets := c.fetchGroups(ctx, slices.Collect(maps.Keys(listed)), func(name string) bool { return listed[name].IsShare() })
	for _, g := range offsets {
		err = cmp.Or(err, g.err)
	}
	return listed, offsets, err
}

// checkReversible returns an error if the target's groups use some topics, or if an ACL could hide that.
func (m *mirror) checkReversible(ctx context.Context, topics []*topic) error {
	return refusal(m.inspect(ctx, forReverse, &snapshot{topics: topics}, stage{with: needsFence}))
}

func (in *inspection) checkMembers(ctx context.Context) []Check {
	return in.checkNoMembers(ctx, namesOf(in.s.topics))
}

// checkNoMembers refuses a cluster that is in use. With a selection, only the groups of its topics count.
func (m *mirror) checkNoMembers(ctx context.Context, topics []string) []Check {
	if len(topics) == 0 {
		return nil
	}
	var listed map[string]groups.Listed
	var offsets map[string]committed
	if err := retry(ctx, m.target.Timeout, func() (err error) {
		listed, offsets, err = m.target.localGroups(ctx)
		return err
	}); err != nil {
		return []Check{unknown("group", "*", err)}
	}
	var active []string
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		concerned := len(m.selection) == 0
		for id := range offsets[name].offsets {
			concerned = concerned || slices.Contains(topics, id.topic)
		}
		if listed[name].HasMembers() && concerned {
			active = append(active, name)
		}
	}
	if len(active) == 0 {
		return nil
	}
	return []Check{newCheck("group", "*", "", "", Differs, "these groups have members on the cluster that is to follow: "+
		text.Abridge(active, 5, ", ")+"; stop their consumers, or wait for the session timeout of those that are gone").lagging()}
}

// silence stops the topics' producers, whatever else fails, and returns when their logs and offsets are final.
func (r *reverser) silence(ctx context.Context, topics []*reverseTopic) error {
	var all []*topic
	var fenced []string
	var entries []entry
	for _, t := range topics {
		all = append(all, t.topic)
		if t.action != actionFinish {
			fenced = append(fenced, t.name)
			entries = append(entries, entry{reversalKey(r.primary, t.name), t.next}, entry{key: handoverKey(r.primary, t.name)})
		}
	}
	if r.dryRun {
		return r.checkReversible(ctx, all)
	}
	if err := r.store.write(ctx, entries); err != nil { // first: no mirror may continue a log that is not compared
		return err
	}
	if err := r.target.fence(ctx, fenced); err != nil {
		return err
	}
	if err := r.checkReversible(ctx, all); err != nil {
		return fmt.Errorf("the topics refuse producers now, but %w; then run the command again", err)
	}
	return r.awaitTransactions(ctx, fenced)
}

// awaitTransactions waits until no transaction is open in the topics. A late marker would take an offset of the source.
func (r *reverser) awaitTransactions(ctx context.Context, names []string) (err error) {
	for err == nil && len(names) > 0 {
		var open []string
		err = retry(ctx, r.target.Timeout, func() (err error) {
			open, err = r.target.openTransactions(ctx, names)
			return err
		})
		if len(open) == 0 {
			break
		}
		r.progress.note("waiting until these transactions end or time out: " + text.Abridge(open, 5, ", "))
		r.showNotes()
		if sleep.For(ctx, shortInterval) != nil {
			err = context.Cause(ctx)
		}
	}
	return err
}

// reverse compares one topic, and deletes it if it has diverged.
func (r *reverser) reverse(ctx context.Context, t *reverseTopic) (row Reversed, err error) {
	row = Reversed{Topic: t.name, Action: "deleted"}
	old, err := r.target.describe(ctx, t.name)
	if err != nil || old == nil || old.id != t.target.id {
		return row, err // without an error, an attempt whose response was lost has deleted it
	}
	now, err := r.describeSource(ctx, t)
	if err != nil {
		return row, err
	}
	t.source, t.target = now, old
	switch prefix, err := r.isPrefix(ctx, t); {
	case err != nil:
		return row, err
	case prefix && r.dryRun:
		return Reversed{Topic: t.name, Action: "would_keep"}, nil
	case prefix:
		t.kept = true
		t.pairs(func(source, target *partitionLog) {
			if target.start > source.start {
				r.progress.noteTopic(t.name, "this cluster has deleted old records that the source still has; verification "+
					"differs until they expire there too, or until you delete the topic here")
			}
		})
		return Reversed{Topic: t.name, Action: "kept"}, nil
	case t.related && t.compacted() && (t.takeover.CutoverEnds == nil || slices.Contains(t.takeover.CutoverEnds, noCutover)):
		return row, permanentf("it is compacted, and its cutover recorded no offsets, so its unmirrored records cannot be " +
			"told from overwritten ones; read what you need from it, and delete it")
	case r.save == "" && !r.dryRun:
		why := "it has diverged from the source"
		if t.source == nil {
			why = "the source does not have it"
		}
		return row, permanentf("%s; --save DIR saves the records that the source lacks and deletes it, and --dry-run counts them", why)
	}
	if err := r.saveLacking(ctx, t, &row); err != nil {
		return row, err
	}
	if r.dryRun {
		row.Action = "would_delete"
		return row, nil
	}
	return row, r.target.deleteUnchanged(ctx, t.name, old)
}

// recreate puts an empty mirror topic in the place of a deleted one. Otherwise a stray producer could create the topic
// before the mirror does, and a schema registry would assign its IDs again.
func (r *reverser) recreate(ctx context.Context, t *reverseTopic) error {
	replicas := cmp.Or(r.Replicas, t.next.Replicas, r.target.replicasFor(ctx, r.brokers, t.name)(t.source.replicas))
	var own map[string]string
	if t.name != schemasTopic { // the broker decides its settings
		own = t.next.Settings
	}
	err := r.target.createMirrorTopics(ctx, map[string]int{t.name: len(t.source.logs)}, replicas, own)[t.name]
	if errors.Is(err, kerr.InvalidConfig) {
		return fmt.Errorf("%w; create it yourself with mirror.enable=true and what you can keep of its settings %v", err, own)
	}
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	now, err := r.target.describe(ctx, t.name)
	switch {
	case err != nil:
		return err
	case now == nil || now.id.String() == t.next.Pending:
		return errors.New("its deletion has not reached all brokers")
	case !now.settings.mirrored():
		return permanentf("a client has created it again; stop that client, read what you need from the topic, and delete it")
	}
	return nil
}

// follow gives a kept or recreated topic the record and the settings of a mirror topic, because the source may be lost
// before a mirror has run.
func (r *reverser) follow(ctx context.Context, t *reverseTopic) error {
	source, err := r.describeSource(ctx, t)
	if err != nil {
		return err
	}
	target, err := r.target.describe(ctx, t.name)
	if err != nil || target == nil {
		return cmp.Or(err, errors.New("its creation has not reached all brokers"))
	}
	record := topicRecord{TargetID: target.id.String(), SourceCluster: r.primary, SourceID: source.id.String()}
	record.Overrides = t.takeover.Overrides
	if t.kept {
		record.Compared = endsOf(t.target)
	} else {
		record.Emptied = endsOf(source)
	}
	*t.topic = topic{name: t.name, source: source, target: target, record: &record, action: actionFollow}
	return cmp.Or(r.syncSettings(ctx, &snapshot{sourceCluster: r.primary, topics: []*topic{t.topic}}), t.err)
}

// cutoverAt returns the end offset that a partition had on the source when it took over, or noCutover.
func (t *reverseTopic) cutoverAt(index int) int64 {
	switch ends := t.takeover.CutoverEnds; {
	case ends == nil:
		return noCutover
	case index < len(ends):
		return ends[index]
	}
	return 0 // the partition was added later
}

// isPrefix reports whether the source's logs continue the target's.
func (r *reverser) isPrefix(ctx context.Context, t *reverseTopic) (bool, error) {
	if !t.related || len(t.target.logs) > len(t.source.logs) {
		return false, nil
	}
	errDiverged := errors.New("diverged")
	for i, old := range t.target.logs {
		check, now := prefixCheck{cutover: t.cutoverAt(i)}, t.source.logs[i]
		old.start = check.from(old)
		err := r.zip(ctx, r.target, old, r.source, now, func(b, counterpart batch.Batch) error {
			check.add(b, counterpart)
			if check.diverged {
				return errDiverged
			}
			return nil
		})
		if err != nil && err != errDiverged {
			return false, err
		}
		if !check.holds(old, now) {
			return false, nil
		}
	}
	return true, nil
}

// saveLacking counts the records that the source lacks and, except in a dry run, saves them. It reads all that the source
// has in common with the target, because that is about to be the only copy.
func (r *reverser) saveLacking(ctx context.Context, t *reverseTopic, row *Reversed) error {
	files := map[fate]*savedFile{}
	defer func() {
		for _, f := range files {
			f.close()
		}
	}()
	counts := map[fate]*int64{fateUnmirrored: &row.Unmirrored, fateAborted: &row.Aborted, fateHistory: &row.History}
	var schemaIDs []string
	add := func(record *kgo.Record, f fate) (err error) {
		*counts[f]++
		if t.name == schemasTopic && f == fateUnmirrored {
			var schema struct{ ID int }
			if json.Unmarshal(record.Value, &schema) == nil && schema.ID > 0 {
				schemaIDs = append(schemaIDs, strconv.Itoa(schema.ID))
			}
		}
		if r.dryRun {
			return nil
		}
		if files[f] == nil {
			file, err := createSaved(filepath.Join(r.save, t.name, fmt.Sprintf("%s-%s.txt", f, t.target.id)))
			if err != nil {
				return err
			}
			files[f] = file
		}
		return files[f].add(record)
	}
	for i, old := range t.target.logs {
		var now partitionLog // empty for a partition that was never mirrored
		if t.related && i < len(t.source.logs) {
			now = t.source.logs[i]
		}
		divergence := t.cutoverAt(i)
		if divergence == noCutover {
			divergence = now.start
		}
		s := newSurvey(divergence)
		if err := r.zip(ctx, r.target, old, r.source, now, func(b, counterpart batch.Batch) error {
			s.add(b, counterpart)
			return nil
		}); err != nil {
			return err
		}
		s.finish()
		row.Bytes, old.start = row.Bytes+s.bytes, max(old.start, s.first)
		if err := r.zip(ctx, r.target, old, r.source, now, func(b, counterpart batch.Batch) error {
			records, f, err := s.lacking(b, counterpart)
			for _, record := range records {
				record.Partition = old.index
				if err == nil {
					err = add(record, f)
				}
			}
			if err != nil {
				return permanentf("save the records of %s: %w", old.partitionID, err)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	for _, f := range slices.Sorted(maps.Keys(files)) {
		if err := files[f].commit(); err != nil {
			return permanentf("save its records: %w", err)
		}
		r.progress.note(fmt.Sprintf("saved %s in %s", text.Plural(int(*counts[f]), "record"), files[f].path))
	}
	if len(schemaIDs) > 0 {
		remedy := "the saved file has their definitions"
		if r.dryRun {
			remedy = "run `streambus schema import` against the source before this command deletes them here"
		}
		r.progress.note(fmt.Sprintf("the source lacks the schemas with the IDs %v, which records may refer to; %s", schemaIDs, remedy))
	}
	return nil
}

// resetState forgets what mirrors of the source did while the target followed it before, and makes the target's offsets,
// ACLs and quotas the mirror's. Its last entries release the topics to the mirror.
func (r *reverser) resetState(ctx context.Context, topics []*reverseTopic) error {
	_, offsets, err := r.target.localGroups(ctx)
	if err != nil {
		return err
	}
	entries, err := r.resetACLs(ctx)
	if err != nil {
		return err
	}
	entries = append(entries, reverseQuotas(r.store.state, r.theirs.state, r.primary, r.former)...)
	for key := range r.store.moved { // a mirror finds out again if a group has offsets of its own in another topic
		if key.Cluster == r.primary {
			entries = append(entries, entry{key: key})
		}
	}
	for key := range r.store.differences {
		if key.Cluster == r.primary {
			entries = append(entries, entry{key: key})
		}
	}
	intents := map[string][]entry{}
	for key := range r.store.intended {
		intents[key.Topic] = append(intents[key.Topic], entry{key: key})
	}
	var releases []entry
	for _, t := range topics {
		entries = append(entries, intents[t.name]...)
		done := reversal{Generation: t.next.Generation, SourceID: t.next.SourceID}
		releases = append(releases, entry{reversalKey(r.primary, t.name), done})
		if t.source == nil {
			continue
		}
		entries = append(entries, entry{topicKey(t.name), *t.record})
		if !t.kept {
			continue
		}
		id := t.target.id.String()
		shared := r.theirs.currencyOf(&topic{name: t.name, target: t.source}) // both had the same records then
		shared.TargetID = id
		entries = append(entries, entry{currencyKey(t.name), shared})
		for _, l := range t.target.logs {
			entries = append(entries, entry{key: copyKey(l.partitionID)})
		}
		for group, g := range offsets {
			c := claim{Writer: r.writer, TargetID: id, Offsets: map[int32][]int64{}}
			for at, commit := range g.offsets {
				if at.topic == t.name && commit != noCommit {
					c.Offsets[at.index] = []int64{commit.offset}
				}
			}
			if key := offsetsKey(r.primary, group, t.name); len(c.Offsets) > 0 {
				entries = append(entries, entry{key: key}, entry{key, c})
			}
		}
	}
	return r.store.write(ctx, append(entries, releases...))
}

// resetACLs returns the entries after which a mirror deletes the ACLs that were revoked on the source since it took over,
// and creates all that the target lacks.
func (r *reverser) resetACLs(ctx context.Context) (entries []entry, err error) {
	if !r.ACLs {
		return nil, nil
	}
	present, err := r.target.describeACLs(ctx, "")
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	statuses := map[acl]aclStatus{}
	for a := range r.store.aclsOf(r.primary) {
		statuses[a] = ""
	}
	for a := range r.theirs.aclsOf(r.former) {
		if present[a] {
			statuses[a] = aclMirrored
		}
	}
	for a, status := range statuses {
		if r.selection.covers(a) {
			entries = append(entries, aclEntry(r.primary, a, status))
		}
	}
	return entries, nil
}
