// Package core is how far one log reaches, who works on it, and whether anything may be appended to it. It is pure: no clock, no I/O, no lock.
// Who holds a State guards it, and waits where it says no.
//
// The ends: Start <= Written <= Flushed <= Next, and Told <= Flushed. Each step of a batch's life moves one of them:
//
//	Give ─▶ the commit log ─▶ Flush ─▶ Tell ─▶ Write
//
// The lanes are the ways to work on a log for longer than its lock may be held. Who has one holds no mutex, and waits for others only in
// this order:
//
//	Care ─▶ Turn ─▶ the committer ─▶ a checkpoint ─▶ Pen ─▶ the disk
package core

import (
	"fmt"

	"github.com/streambus/streambus/engine/batch"
)

// Lanes are a set of them.
type Lanes uint8

// The lanes. A file of the log is touched by its name only by who has one of the first three.
const (
	Care  Lanes = 1 << iota // whole segments are read, sealed or cleaned. Ends within a piece when somebody wants the log alone
	Turn                    // files come, grow or go, and the list of segments changes
	Notes                   // the recap is written
	Pen                     // what is behind is written to its segments

	both = Care | Turn
)

// Shut is why nothing can be appended just now; 0 when it can.
type Shut uint8

// The reasons.
const (
	Closed Shut = 1 << iota // for good
	Still                   // who has the Turn wants quiet: it is over soon
	Owing                   // a checkpoint must speak first, or a crash would bring back what was cut off
	Gone                    // its folder is given away, or will be: nobody is let in any more
)

// State is one log's. Its ends are read by everybody and moved by its methods.
type State struct {
	Start   batch.Offset // the log begins here
	Written batch.Offset // its segments hold it up to here
	Flushed batch.Offset // readers may have it up to here (E1, E3)
	Told    batch.Offset // its observer knows it up to here
	Next    batch.Offset // the next record goes here
	Moves   int          // how often it was made another log (Move): an offset of before may name another record since

	trims int // on their way through the commit log
	alone int // who wants the log alone, or has it so
	in    Lanes
	shut  Shut
}

// New is a log that holds [start, end).
func New(start, end batch.Offset) State {
	return State{Start: start, Written: end, Flushed: end, Told: end, Next: end}
}

// check is small enough to be a part of its callers, which each batch passes.
func (s *State) check() {
	if s.Start > s.Written || s.Written > s.Flushed || s.Flushed > s.Next || s.Told > s.Flushed {
		disorder(s)
	}
}

//go:noinline
func disorder(s *State) { panic(fmt.Sprintf("a log's ends are in disorder: %+v", *s)) }

// Shut says why nothing can be appended.
func (s *State) Shut() Shut { return s.shut }

// Closed says that the log is closed.
func (s *State) Closed() bool { return s.shut&Closed != 0 }

// Close shuts the log for good. What is on its way goes on.
func (s *State) Close() { s.shut |= Closed }

// Give gives all offsets below next away (E2).
func (s *State) Give(next batch.Offset) { s.Next = next }

// Flush says that all below end is durable, or as durable as the log promises.
func (s *State) Flush(end batch.Offset) {
	s.Flushed = end
	s.check()
}

// Write says that the segments hold all below end.
func (s *State) Write(end batch.Offset) {
	s.Written = end
	s.check()
}

// Tell says that the observer knows all below end.
func (s *State) Tell(end batch.Offset) {
	s.Told = end
	s.check()
}

// Trim says that a new start is on its way through the commit log, Trimmed that it has come.
func (s *State) Trim() { s.trims++ }

// Trimmed ends what Trim began; from is where the log is to begin, if it does not begin later.
func (s *State) Trimmed(from batch.Offset) {
	s.trims--
	s.Start = max(s.Start, from)
	s.check()
}

// Quiet says that nothing is on its way through a committer.
func (s *State) Quiet() bool { return s.Told == s.Next && s.trims == 0 }

// Move makes the log [start, end), whatever it was. Nothing can be appended until Said: the checkpoint that there is speaks of the log as it was.
func (s *State) Move(start, end batch.Offset) {
	if !s.Quiet() || s.in&both != both || s.shut&Still == 0 {
		panic(fmt.Sprintf("a log that is not quiet is to be [%d, %d): %+v", start, end, *s))
	}
	s.Start, s.Written, s.Flushed, s.Told, s.Next = start, end, end, end, end
	s.Moves++
	s.shut |= Owing
	s.check()
}

// Said says that a checkpoint has spoken since Move.
func (s *State) Said() { s.shut &^= Owing }

// Gone says that nobody will be let in any more.
func (s *State) Gone() bool { return s.shut&Gone != 0 }

// Drop has who has the log alone keep it for ever.
func (s *State) Drop() { s.shut |= Closed | Gone }

// Enter takes lanes if nobody has them, nor wants the log alone.
func (s *State) Enter(l Lanes) bool {
	if s.Gone() && l != Pen || s.in&l != 0 || l&both != 0 && s.alone > 0 {
		return false
	}
	s.in |= l
	return true
}

// Leave gives lanes back.
func (s *State) Leave(l Lanes) {
	if s.in&l != l {
		panic(fmt.Sprintf("lanes %b are left that nobody has: %+v", l, *s))
	}
	s.in &^= l
	if l&Turn != 0 {
		s.shut &^= Still
	}
}

// Has says whether somebody has one of these lanes.
func (s *State) Has(l Lanes) bool { return s.in&l != 0 }

// Hush keeps appends out until the Turn is left, which the caller has.
func (s *State) Hush() { s.shut |= Still }

// Ask says that somebody wants the log alone: who has Care is called off, and nobody enters it or the Turn before him.
func (s *State) Ask() { s.alone++ }

// Alone gives the log to who asked for it, with Care and the Turn, and keeps appends out; false: somebody has one of them still.
func (s *State) Alone() bool {
	if s.Gone() || s.in&both != 0 {
		return false
	}
	s.in |= both
	s.shut |= Still
	return true
}

// Done ends what Ask began. Who was given the log leaves its lanes first.
func (s *State) Done() { s.alone-- }

// Wanted says that somebody wants the log alone, or has it so.
func (s *State) Wanted() bool { return s.alone > 0 }

// CalledOff says that work in Care must end.
func (s *State) CalledOff() bool { return s.alone > 0 || s.Closed() }
