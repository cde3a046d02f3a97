package proof

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
)

// player simulates one process run on a disk, in one goroutine, and updates the ledger. It continues after errors like
// a careless caller, to check that nothing is acknowledged then.
type player struct {
	l     *ledger
	rng   *rand.Rand
	e     *engine.Engine
	logs  map[string]*playedLog
	incs  map[string]uint32
	owner func(b batch.Batch) engine.Owner // returns each batch's owner; default victim.Scribbler
	heal  func()                           // clears the active fault, if any

	failures []error              // errors that the engine returned
	refused  int                  // batches rejected with ErrFull
	opened   func(*engine.Engine) // called with each new engine; may be nil
	dead     error                // set once Append has returned ErrFailed; later appends must fail
}

type playedLog struct {
	name string
	inc  uint32
	log  *engine.Log
	w    *watch
	seq  uint32
	sent []sentBatch // not yet known to be acknowledged
}

type sentBatch struct {
	id         victim.ID
	base, next batch.Offset
}

// watch is a Watcher that calls check on each acknowledgement.
type watch struct {
	*victim.Watcher
	check func()
}

func (w *watch) Flushed(end batch.Offset) {
	if w.check != nil {
		w.check()
	}
	w.Watcher.Flushed(end)
}

func (p *player) failed(what string, err error) error {
	if err != nil {
		err = fmt.Errorf("%s: %w", what, err)
		p.failures = append(p.failures, err)
	}
	return err
}

// play opens the engine, creates, appends to and drops logs, and closes the engine. It returns a violated guarantee, if
// any, and collects the engine's errors in failures.
func (p *player) play(fs disk.FS, batches int, flushed func()) error {
	p.logs, p.incs = map[string]*playedLog{}, map[string]uint32{}
	p.l.run++
	o := historyOptions(fs)
	o.IO = victim.WritePath(p.rng.Uint64())
	e, err := engine.Open(context.Background(), o)
	if p.failed("Open", err) != nil {
		return nil
	}
	p.e = e
	if p.opened != nil {
		p.opened(e)
	}
	violation := p.steps(batches, flushed)
	p.withOperator(func() { _ = p.failed("Close", e.Close()) })
	p.recordAllAcks()
	return violation
}

// historyOptions returns the victim's options plus a reserve, so that the engine calls Free.
func historyOptions(fs disk.FS) engine.Options {
	o := victim.Options(fs, "/d")
	o.ReserveBytes = 1
	return o
}

func (p *player) steps(batches int, flushed func()) error {
	for i := range batches {
		name := fmt.Sprintf("t-%d", p.rng.IntN(3))
		if i%17 == 16 {
			p.drop(name)
			continue
		}
		l := p.open(name, flushed)
		if l == nil {
			continue
		}
		if err := p.append(l); err != nil {
			return err
		}
		if i%5 == 4 {
			if err := p.read(l); err != nil {
				return err
			}
		}
	}
	for _, l := range p.logs {
		if err := p.read(l); err != nil {
			return err
		}
	}
	return nil
}

func (p *player) open(name string, flushed func()) *playedLog {
	if l := p.logs[name]; l != nil {
		return l
	}
	p.l.creating(name)
	w := &watch{victim.NewWatcher(), flushed}
	log, err := p.e.OpenLog(name, victim.LogOptions(w))
	if p.failed("OpenLog "+name, err) != nil {
		if !errors.Is(err, engine.ErrFull) || p.heal == nil {
			return nil
		}
		p.heal()
		w = &watch{victim.NewWatcher(), flushed}
		if log, err = p.e.OpenLog(name, victim.LogOptions(w)); p.failed("OpenLog after clearing the fault", err) != nil {
			return nil
		}
	}
	l := &playedLog{name: name, inc: p.incs[name], log: log, w: w}
	p.logs[name] = l
	return l
}

// append appends one batch. Two times in three, it then waits until the batch is flushed or the engine has failed.
func (p *player) append(l *playedLog) error {
	dead := p.dead
	id := victim.ID{Log: l.name, Life: p.l.run, Inc: l.inc, Seq: l.seq}
	b := victim.Make(id, 1+p.rng.IntN(2000))
	var own engine.Owner = whileAlive{p.e, victim.Scribbler(b)}
	if p.owner != nil {
		own = p.owner(b)
	}
	at, err := l.log.Append(b, victim.Epoch, own)
	for try := 0; errors.Is(err, engine.ErrFull) && try < 2; try++ {
		p.refused++
		if try == 1 && p.heal != nil {
			p.heal()
		}
		at, err = l.log.Append(b, victim.Epoch, own)
	}
	if p.failed("Append "+l.name, err) != nil {
		if errors.Is(err, engine.ErrFailed) {
			p.dead = err
		}
		return nil
	}
	if dead != nil {
		return fmt.Errorf("Append succeeded after the engine had failed (%w)", dead)
	}
	l.seq++
	l.sent = append(l.sent, sentBatch{id, at.Base, at.Last + 1})
	if p.rng.IntN(3) > 0 {
		p.withOperator(func() { _ = p.failed("flush "+l.name, l.w.Wait(at.Last+1)) })
		return p.recordAcks(l)
	}
	return nil
}

// whileAlive overwrites a released batch unless the engine has failed; see TestNothingIsReadAfterRelease.
type whileAlive struct {
	e *engine.Engine
	s victim.Scribbler
}

func (w whileAlive) Release() {
	if w.e.Err() == nil {
		w.s.Release()
	}
}

// recordAcks enters the acknowledged batches into the ledger.
func (p *player) recordAcks(l *playedLog) error {
	end := l.w.End()
	for len(l.sent) > 0 && l.sent[0].next <= end {
		if err := p.l.acknowledged(l.sent[0].id, l.sent[0].base); err != nil {
			return err
		}
		l.sent = l.sent[1:]
	}
	return nil
}

func (p *player) recordAllAcks() {
	for _, l := range p.logs {
		_ = p.recordAcks(l) // the ledger check also finds two batches at one offset
	}
}

// read reads the flushed batches. A disk error goes into failures; wrong data is a violation.
func (p *player) read(l *playedLog) error {
	found, err := readAll(l.log)
	if err != nil && isViolation(err) {
		return err
	}
	_ = p.failed("Read "+l.name, err)
	if err == nil {
		a := p.l.of(l.name)
		for base, id := range a.acked {
			if a.dropping && !a.afterDrop(id) {
				continue // predates a Drop that was interrupted in an earlier run
			}
			if got := found[base]; got != id {
				return fmt.Errorf("log %s: %v was acknowledged at offset %d, but a read returns %v", l.name, id, base, got)
			}
		}
	}
	return nil
}

// operatorDelay is how long a simulated operator takes to free space when the commit log is waiting for a checkpoint
// that the full disk prevents. The engine retries every second.
const operatorDelay = 3 * time.Second

// withOperator runs f, which may block on a full disk, and clears the fault if f takes longer than operatorDelay.
func (p *player) withOperator(f func()) {
	if p.heal != nil {
		defer time.AfterFunc(operatorDelay, p.heal).Stop()
	}
	f()
}

func (p *player) drop(name string) {
	l := p.logs[name]
	if l == nil {
		return
	}
	m := incarnation{p.l.run, l.inc}
	p.l.dropping(name, m)
	_ = p.recordAcks(l)
	var err error
	p.withOperator(func() { err = p.failed("Drop "+name, p.e.Drop(name)) })
	_ = p.recordAcks(l)
	delete(p.logs, name) // the log may be gone even if Drop failed, so stop reading it
	p.incs[name]++
	if err == nil {
		p.l.dropped(name, m)
	}
}

// isViolation distinguishes wrong data from a failed operation, whose error wraps errInjected or ErrClosed.
func isViolation(err error) bool {
	return !errors.Is(err, errInjected) && !errors.Is(err, engine.ErrClosed)
}

var errInjected = errors.New("injected")

// kind returns a file name without its numbers, for reports: "3.spare" and "12.spare" are both "*.spare".
func kind(name string) string {
	base := path.Base(name)
	switch ext := path.Ext(base); ext {
	case ".commit", ".log", ".spare", ".new", ".deleted", ".seal":
		return "*" + ext
	}
	if strings.HasPrefix(base, "t-") {
		return "t-*"
	}
	return base
}
