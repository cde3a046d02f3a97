package proof

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
)

// ledger records, for each log, what the engine has acknowledged.
type ledger struct {
	logs  map[string]*logModel
	run   uint32 // number of the latest process run
	acks  int    // acknowledgements recorded so far
	found int    // batches read in checks so far
}

func newLedger() *ledger { return &ledger{logs: map[string]*logModel{}} }

// logModel is the expected state of one log.
type logModel struct {
	acked    map[batch.Offset]victim.ID // by base offset
	since    incarnation                // earlier incarnations were dropped
	exists   bool                       // seen on disk, or has an acknowledged batch
	maybe    bool                       // OpenLog was called, so it may exist
	dropping bool                       // Drop was called, and the victim died before it returned
	drop     incarnation                // the incarnation that was being dropped
	reopened bool                       // OpenLog was called since
}

// incarnation orders the incarnations of one log.
type incarnation struct{ run, inc uint32 }

func (m incarnation) below(o incarnation) bool {
	return m.run < o.run || m.run == o.run && m.inc < o.inc
}

func incarnationOf(id victim.ID) incarnation { return incarnation{id.Life, id.Inc} }

func (l *ledger) of(log string) *logModel {
	a := l.logs[log]
	if a == nil {
		a = &logModel{acked: map[batch.Offset]victim.ID{}}
		l.logs[log] = a
	}
	return a
}

func (l *ledger) creating(log string) {
	a := l.of(log)
	a.maybe, a.reopened = true, true
}

func (l *ledger) dropping(log string, m incarnation) {
	a := l.of(log)
	a.dropping, a.drop, a.reopened = true, m, false
}

// dropped records that an incarnation of a log is permanently gone.
func (l *ledger) dropped(log string, m incarnation) {
	l.logs[log] = &logModel{acked: map[batch.Offset]victim.ID{}, since: incarnation{m.run, m.inc + 1}}
}

func (l *ledger) acknowledged(id victim.ID, base batch.Offset) error {
	a := l.of(id.Log)
	if incarnationOf(id).below(a.since) {
		return nil // the Drop's line overtook this one
	}
	if other, ok := a.acked[base]; ok && other != id && a.dropping && a.afterDrop(id) && !a.afterDrop(other) {
		l.settleDrop(id.Log, a) // offsets restarted, so the interrupted Drop took effect
		a = l.of(id.Log)
	} else if ok && other != id {
		return fmt.Errorf("log %s: offset %d was assigned to both %v and %v", id.Log, base, other, id)
	}
	a.acked[base] = id
	a.exists = true
	l.acks++
	return nil
}

// afterDrop reports whether a batch was appended after the interrupted Drop, and so exists even if the Drop took
// effect.
func (a *logModel) afterDrop(id victim.ID) bool { return id.Life > a.drop.run }

// settleDrop records that an interrupted Drop took effect, so batches acknowledged before it are no longer expected.
func (l *ledger) settleDrop(log string, a *logModel) {
	l.dropped(log, incarnation{a.drop.run, 1 << 30})
	b := l.logs[log]
	b.maybe = a.maybe
	for base, id := range a.acked {
		if a.afterDrop(id) {
			b.acked[base], b.exists = id, true
		}
	}
}

// listen reads a victim's output to the end and calls onLine with the first word of each line, such as "ready" or "a".
// It returns the victim's x or f line, if any, and whether the victim closed cleanly.
func (l *ledger) listen(r io.Reader, onLine func(word string)) (problem string, closed bool, err error) {
	in := bufio.NewScanner(r)
	for in.Scan() {
		line := in.Text()
		word, rest, _ := strings.Cut(line, " ")
		onLine(word)
		var id victim.ID
		var base batch.Offset
		var n int
		switch word {
		case "ready":
		case "closed":
			closed = true
		case "c", "d", "D":
			n, _ = fmt.Sscan(rest, &id.Log, &id.Inc)
			if n != 2 {
				return problem, closed, fmt.Errorf("malformed victim output %q", line)
			}
			switch word {
			case "c":
				l.creating(id.Log)
			case "d":
				l.dropping(id.Log, incarnation{l.run, id.Inc})
			default:
				l.dropped(id.Log, incarnation{l.run, id.Inc})
			}
		case "a":
			n, _ = fmt.Sscan(rest, &id.Log, &id.Life, &id.Inc, &id.Writer, &id.Seq, &base)
			if n != 6 {
				return problem, closed, fmt.Errorf("malformed victim output %q", line)
			}
			if err := l.acknowledged(id, base); err != nil {
				return problem, closed, err
			}
		default:
			problem = line
		}
	}
	return problem, closed, in.Err()
}

// check opens the engine on the disk and compares it with the ledger (L1 to L4). Every batch that it finds is expected
// in all later checks.
func (l *ledger) check(fs disk.FS, dir string) (err error) {
	e, err := openAsPlanned(victim.Options(fs, dir))
	if err != nil {
		return fmt.Errorf("Open: %w", err)
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	return l.compare(e)
}

func (l *ledger) compare(e *engine.Engine) error {
	names := e.Names()
	for _, name := range names {
		if l.logs[name] == nil {
			return fmt.Errorf("log %s was never created", name)
		}
	}
	for name, a := range l.logs {
		exists := slices.Contains(names, name)
		switch {
		case exists && !a.exists && !a.maybe:
			return fmt.Errorf("dropped log %s reappeared", name)
		case !exists && a.exists && !a.dropping:
			return fmt.Errorf("log %s is gone with %d acknowledged batches", name, len(a.acked))
		case !exists && a.dropping:
			l.settleDrop(name, a)
			if l.logs[name].exists {
				return fmt.Errorf("log %s is gone with %d acknowledged batches", name, len(l.logs[name].acked))
			}
		case !exists:
			a.maybe = false
		default:
			if err := l.compareLog(e, name, a); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *ledger) compareLog(e *engine.Engine, name string, a *logModel) error {
	log, err := e.OpenLog(name, victim.LogOptions(nil))
	if err != nil {
		return fmt.Errorf("OpenLog %s: %w", name, err)
	}
	found, err := readAll(log)
	if err != nil {
		return err
	}
	l.found += len(found)
	if a.dropping && a.reopened && !slices.ContainsFunc(slices.Collect(maps.Values(found)),
		func(id victim.ID) bool { return !a.afterDrop(id) }) {
		l.settleDrop(name, a) // no batch predates the interrupted Drop, so the Drop took effect
		a = l.logs[name]
	}
	for base, id := range a.acked {
		if got, ok := found[base]; !ok || got != id {
			return fmt.Errorf("log %s holds %d batches up to offset %d: at offset %d, %v was acknowledged but %v was found",
				name, len(found), log.FlushedEnd(), base, id, got)
		}
	}
	if err := checkOrder(found); err != nil {
		return fmt.Errorf("log %s: %w", name, err)
	}
	for _, id := range found {
		if id.Life > l.run || incarnationOf(id).below(a.since) {
			return fmt.Errorf("log %s holds %v, but the latest run is %d and everything below %v was dropped", name, id, l.run, a.since)
		}
	}
	*a = logModel{acked: found, since: a.since, exists: true}
	return nil
}

// checkOrder checks that no batch is duplicated and that each writer's batches are in order with none missing (L2, L3).
func checkOrder(found map[batch.Offset]victim.ID) error {
	next := map[victim.ID]uint32{} // keyed by writer: an ID with Seq 0
	for _, base := range slices.Sorted(maps.Keys(found)) {
		id := found[base]
		writer := id
		writer.Seq = 0
		if id.Seq != next[writer] {
			return fmt.Errorf("offset %d holds %v, but batch %d of this writer is next", base, id, next[writer])
		}
		next[writer]++
	}
	return nil
}

// readAll reads a log from its start to its flushed end, checking each batch.
func readAll(log *engine.Log) (map[batch.Offset]victim.ID, error) {
	found := map[batch.Offset]victim.ID{}
	end := log.FlushedEnd()
	for at := log.StartOffset(); at < end; {
		before := at
		err := victim.Read(log, at, end, 8<<10, func(id victim.ID, b batch.Batch) {
			found[b.BaseOffset()] = id
			at = b.NextOffset()
		})
		if err != nil {
			return found, err
		}
		if at <= before {
			return found, fmt.Errorf("log %s: empty read at offset %d of %d", log.Name(), at, end)
		}
	}
	return found, nil
}

// TestLedgerSeesEachFault gives the ledger one history for each violation that it must detect.
func TestLedgerSeesEachFault(t *testing.T) {
	id := func(inc, seq uint32) victim.ID { return victim.ID{Log: "t-0", Life: 1, Inc: inc, Writer: 2, Seq: seq} }
	store := func(t *testing.T, ids ...victim.ID) disk.FS {
		mem := disk.NewMem()
		e, err := engine.Open(context.Background(), victim.Options(mem, "/d"))
		if err != nil {
			t.Fatal(err)
		}
		w := victim.NewWatcher()
		log, err := e.OpenLog("t-0", victim.LogOptions(w))
		if err != nil {
			t.Fatal(err)
		}
		for _, one := range ids {
			if _, err := log.Append(victim.Make(one, 100), victim.Epoch, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		return mem
	}
	base := func(ids ...victim.ID) (at batch.Offset) {
		for _, one := range ids {
			at += batch.Offset(victim.Make(one, 100).Count())
		}
		return at
	}
	for name, c := range map[string]struct {
		stored []victim.ID
		record func(l *ledger) error
		want   string // "" means no violation
	}{
		"good": {[]victim.ID{id(0, 0), id(0, 1)}, func(l *ledger) error { return l.acknowledged(id(0, 1), base(id(0, 0))) }, ""},
		"lost": {[]victim.ID{id(0, 0)},
			func(l *ledger) error { return l.acknowledged(id(0, 1), base(id(0, 0))) }, "was acknowledged"},
		"elsewhere": {[]victim.ID{id(0, 0), id(0, 1)},
			func(l *ledger) error { return l.acknowledged(id(0, 1), 50) }, "was acknowledged"},
		"twice": {[]victim.ID{id(0, 0), id(0, 0)}, func(*ledger) error { return nil }, "is next"},
		"hole":  {[]victim.ID{id(0, 0), id(0, 2)}, func(*ledger) error { return nil }, "is next"},
		"order": {[]victim.ID{id(0, 1), id(0, 0)}, func(*ledger) error { return nil }, "is next"},
		"back from drop": {[]victim.ID{id(0, 0)},
			func(l *ledger) error { l.dropped("t-0", incarnation{1, 0}); l.creating("t-0"); return nil }, "was dropped"},
		"not dropped": {[]victim.ID{id(0, 0)}, func(l *ledger) error { l.dropped("t-0", incarnation{1, 0}); return nil }, "reappeared"},
		"another log": {[]victim.ID{{Log: "t-1", Life: 1}}, func(*ledger) error { return nil }, "never appended"},
		"future":      {[]victim.ID{{Log: "t-0", Life: 9}}, func(*ledger) error { return nil }, "the latest run is"},
		"log gone":    {nil, func(l *ledger) error { return l.acknowledged(victim.ID{Log: "t-7"}, 0) }, "is gone"},
		"two at offset": {nil, func(l *ledger) error {
			return errors.Join(l.acknowledged(id(0, 0), 0), l.acknowledged(id(0, 1), 0))
		}, "was assigned to both"},
	} {
		t.Run(name, func(t *testing.T) {
			fs := store(t, c.stored...)
			l := newLedger()
			l.run = 1
			l.creating("t-0")
			err := c.record(l)
			if err == nil {
				err = l.check(fs, "/d")
			}
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("ledger returned %v, want %q", err, c.want)
			}
		})
	}
}
