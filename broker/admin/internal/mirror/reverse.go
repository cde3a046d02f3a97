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
)

// ReverseOptions say what Reverse may do. Of Options it uses Topics, Replicas, ACLs and the notes of Show.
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
	theirs  *store // the source's state, which it only reads
	primary string // the source's cluster ID
	former  string // the target's
}

// reverseTopic is a topic that the source has taken over.
type reverseTopic struct {
	*topic
	step     reverseStep
	takeover topicRecord
	reversal reversal
	kept     bool
}

// Reverse makes a former primary a valid target for a mirror of the cluster that took over from it. It fences the topics
// that were cut over, and keeps those that are a prefix of the source's. It replaces the others with empty mirror
// topics, after it has saved every record that the source lacks. A topic that fails does not stop the others, and each step
// can be repeated.
func Reverse(ctx context.Context, source, target *Cluster, o ReverseOptions) ([]Reversed, error) {
	r := &reverser{mirror: newMirror(source, target, o.Options), save: o.Save, dryRun: o.DryRun,
		theirs: &store{state: newState(), cluster: source}}
	defer r.showNotes()
	topics, errs, err := r.plan(ctx)
	if err != nil {
		return nil, err
	}
	pending := slices.DeleteFunc(slices.Clone(topics), func(t *reverseTopic) bool { return t.step == reverseDone })
	if len(pending) > 0 {
		err = r.checkNoMembers(ctx, pending)
	}
	if err == nil && len(pending) > 0 && !r.dryRun {
		err = r.fence(ctx, pending)
	}
	if err != nil {
		return nil, err
	}

	var rows []Reversed
	var finished []*reverseTopic
	for _, t := range topics {
		if t.step == reverseDone {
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
	if t.step == reverseCompare {
		err = retry(ctx, r.target.Timeout, func() (err error) {
			row, err = r.reverse(ctx, t)
			return err
		})
	}
	if r.showNotes(); err != nil {
		return row, fmt.Errorf("topic %s is kept, and is not ready to be mirrored: %w", t.name, err)
	}
	if r.dryRun {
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

// describeSource returns the topic as the source has it now.
func (r *reverser) describeSource(ctx context.Context, t *reverseTopic) (*side, error) {
	now, err := r.source.describe(ctx, t.name)
	if err != nil || now == nil || now.id != t.source.id {
		return nil, cmp.Or(err, permanentf("it was deleted on the source"))
	}
	return now, nil
}

func (r *reverser) showNotes() {
	if notes := r.progress.takeNotes(); r.Show != nil && len(notes) > 0 {
		r.Show(nil, notes)
	}
}

// plan returns the selected topics that the source has taken over, and the failures of single topics.
func (r *reverser) plan(ctx context.Context) (topics []*reverseTopic, errs []error, err error) {
	source, err := r.source.metadata(ctx)
	if err != nil {
		return nil, nil, err
	}
	target, err := r.target.metadata(ctx)
	if err == nil {
		err = errors.Join(r.store.refresh(ctx), r.theirs.refresh(ctx))
	}
	if r.primary, r.former = source.clusterID, target.clusterID; err == nil && r.primary == r.former {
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
	for _, name := range slices.Sorted(maps.Keys(source.topics)) {
		t := &reverseTopic{topic: &topic{name: name, source: source.topics[name], target: target.topics[name]}}
		var takeover *topicRecord
		if t.takeover = r.theirs.topics[topicKey(name, false)]; t.takeover.TargetID == t.source.id.String() {
			takeover = &t.takeover
		}
		theirs := r.theirs.reversals[reversalKey(r.former, name)]
		t.reversal = reversal{Generation: theirs.Generation + 1, SourceID: t.source.id.String()}
		err := cmp.Or(t.source.err, cmp.Or(t.target, &side{}).err)
		if err == nil {
			t.step, err = planReverse(t.topic, takeover, r.former, r.store.reversals[reversalKey(r.primary, name)], theirs)
		}
		if err != nil && takeover != nil {
			errs = append(errs, err)
		} else if t.step != reverseSkip {
			topics = append(topics, t)
		} else {
			continue
		}
		delete(target.topics, name)
	}
	for _, name := range r.selection.literals() {
		if target.topics[name] != nil || source.topics[name] == nil {
			errs = append(errs, fmt.Errorf("topic %s has not been cut over from this cluster to the source", name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(target.topics)) {
		if !target.topics[name].settings.mirrored() {
			r.progress.noteTopic(name, "left as it is, because it has not been cut over from this cluster to the source")
		}
	}
	if len(topics) == 0 {
		return nil, nil, cmp.Or(errors.Join(errs...), errors.New("no topic has been cut over from this cluster to the source: "+
			"--from names the new primary, and --bootstrap-server the former one"))
	}
	return topics, errs, nil
}

// localGroups returns the target's groups and their offsets.
func (r *reverser) localGroups(ctx context.Context) (map[string]listedGroup, map[string]committed, error) {
	groups, err := r.target.listGroups(ctx)
	if err == nil {
		err = r.target.checkSeesAllGroups(ctx)
	}
	offsets := r.target.fetchGroups(ctx, slices.Collect(maps.Keys(groups)), func(name string) bool { return groups[name].share })
	for _, g := range offsets {
		err = cmp.Or(err, g.err)
	}
	return groups, offsets, err
}

// checkNoMembers refuses a cluster that is in use. With a selection, only the groups of its topics count.
func (r *reverser) checkNoMembers(ctx context.Context, topics []*reverseTopic) error {
	return retry(ctx, r.target.Timeout, func() error {
		groups, offsets, err := r.localGroups(ctx)
		var active []string
		for _, name := range slices.Sorted(maps.Keys(groups)) {
			concerned := len(r.selection) == 0
			for id := range offsets[name].offsets {
				concerned = concerned || slices.ContainsFunc(topics, func(t *reverseTopic) bool { return t.name == id.topic })
			}
			if groups[name].members && concerned {
				active = append(active, name)
			}
		}
		if err != nil || len(active) == 0 {
			return err
		}
		return permanentf("these groups have members on this cluster: %s; stop their consumers, or wait for the session "+
			"timeout of those that are gone", abridge(active, ", "))
	})
}

// fence stops the topics' producers, and returns when their logs are final.
func (r *reverser) fence(ctx context.Context, topics []*reverseTopic) error {
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range topics {
		if t.step == reverseCompare {
			pending := t.reversal
			pending.Pending = t.target.id.String()
			entries = append(entries, entry{reversalKey(r.primary, t.name), pending})
			plans[t.name] = mirrorPlan(true)
		}
	}
	if err := r.store.write(ctx, entries); err != nil { // first: no mirror may continue a log that is not compared
		return err
	}
	names := slices.Sorted(maps.Keys(plans))
	err := retry(ctx, r.target.Timeout, func() error {
		return errors.Join(slices.Collect(maps.Values(r.target.alterState(ctx, plans)))...)
	})
	if err == nil {
		err = retry(ctx, r.target.Timeout, func() error { return r.target.checkFenced(ctx, names) })
	}
	for err == nil && len(names) > 0 { // a late marker would take an offset that belongs to the source
		var open []string
		err = retry(ctx, r.target.Timeout, func() (err error) {
			open, err = r.target.openTransactions(ctx, names)
			return err
		})
		if len(open) == 0 {
			break
		}
		r.progress.note("waiting until these transactions end or time out: " + abridge(open, ", "))
		if r.showNotes(); !sleep(ctx, shortInterval) {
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
	case t.compacted() && (t.takeover.CutoverEnds == nil || slices.Contains(t.takeover.CutoverEnds, noCutover)):
		return row, permanentf("it is compacted, and its cutover recorded no offsets, so its unmirrored records cannot be " +
			"told from overwritten ones; read what you need from it, and delete it")
	case r.save == "" && !r.dryRun:
		return row, permanentf("it has diverged from the source; --save DIR saves the records that the source lacks and " +
			"deletes it, and --dry-run counts them")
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
	err := r.target.createMirrorTopics(ctx, map[string]int{t.name: len(t.source.logs)}, r.Replicas, nil)[t.name]
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	now, err := r.target.describe(ctx, t.name)
	switch {
	case err != nil:
		return err
	case now == nil || t.step == reverseCompare && now.id == t.target.id:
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
	if t.kept {
		record.Overrides, record.Compared = t.takeover.Overrides, endsOf(t.target)
	} else {
		record.Emptied = endsOf(source)
	}
	*t.topic = topic{name: t.name, source: source, target: target, record: &record, status: statusMirrored}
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
	if len(t.target.logs) > len(t.source.logs) {
		return false, nil
	}
	errDiverged := errors.New("diverged")
	for i, old := range t.target.logs {
		check, now := prefixCheck{cutover: t.cutoverAt(i)}, t.source.logs[i]
		old.start = check.from(old)
		err := r.zip(ctx, r.target, old, r.source, now, func(b, counterpart batch.Batch) error {
			if check.add(b, counterpart); check.diverged {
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
		if *counts[f]++; t.name == schemasTopic && f == fateUnmirrored {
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
		if i < len(t.source.logs) {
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
				if record.Partition = old.index; err == nil {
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
		r.progress.note(fmt.Sprintf("saved %d records in %s", *counts[f], files[f].path))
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
	_, offsets, err := r.localGroups(ctx)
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
	var releases []entry
	for _, t := range topics {
		releases = append(releases, entry{reversalKey(r.primary, t.name), t.reversal})
		entries = append(entries, entry{topicKey(t.name, false), *t.record})
		if !t.kept {
			continue
		}
		id := t.target.id.String()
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
	present, err := r.target.describeACLs(ctx, nil)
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
