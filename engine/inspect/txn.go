package inspect

import (
	"encoding/binary"
	"strings"

	"github.com/streambus/streambus/engine/batch"
)

// The transaction formats; see engine/internal/txn/index.go for the .txnindex, and internal/txn/snapshot.go and
// internal/logstate/file.go for the state snapshot.
const (
	txnSuffix    = ".txnindex"
	abortedEntry = 34
)

// snapshotTransactions prints the open transactions, and the decided ones that are still tracked.
func (r snapshots) snapshotTransactions(c *cursor) error {
	b, err := c.take(8)
	if err != nil {
		return err
	}
	open, ended := int64(le.Uint32(b)), int64(le.Uint32(b[4:]))

	for range open {
		at := c.pos
		if b, err = c.take(openSize); err != nil {
			return err
		}
		if !r.show() {
			continue
		}
		err = r.row(c.name, "open", Field{"at", at}, Field{"producer", int64(le.Uint64(b))},
			Field{"producerEpoch", int64(int16(le.Uint16(b[16:])))}, Field{"first", int64(le.Uint64(b[8:]))})
		if err != nil {
			return err
		}
	}

	for range ended {
		at := c.pos
		if b, err = c.take(endedSize); err != nil {
			return err
		}
		if !r.show() {
			continue
		}
		if err = r.row(c.name, "ended", Field{"at", at}, Field{"first", int64(le.Uint64(b))},
			Field{"marker", int64(le.Uint64(b[8:]))}); err != nil {
			return err
		}
	}
	return nil
}

// snapshotAborted prints the aborted transactions of the unsealed segments.
func (r snapshots) snapshotAborted(c *cursor) error {
	b, err := c.take(4)
	if err != nil {
		return err
	}
	for range le.Uint32(b) {
		at := c.pos
		if b, err = c.take(unsealedSize); err != nil {
			return err
		}
		n := int64(le.Uint32(b[20:]))
		if r.show() {
			err = r.row(c.name, "unsealed", Field{"at", at}, Field{"base", int64(le.Uint64(b))},
				Field{"bytes", int64(le.Uint64(b[8:]))}, Field{"prefixes", hex32(le.Uint32(b[16:]))}, Field{"aborted", n})
		}
		for i := int64(0); i < n && err == nil; i++ {
			at := c.pos
			if b, err = c.take(abortedEntry); err == nil {
				_, err = indexes(r).aborted(c.name, at, b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var be = binary.BigEndian // Kafka's files

// abortedTxn is an entry of a .txnindex.
type abortedTxn struct{ first, last, stable batch.Offset }

// aborted shows an entry.
func (r indexes) aborted(name string, at int64, b []byte) (a abortedTxn, err error) {
	a = abortedTxn{batch.Offset(be.Uint64(b[10:])), batch.Offset(be.Uint64(b[18:])), batch.Offset(be.Uint64(b[26:]))}
	if r.show() && a.last >= r.o.From {
		err = r.row(name, "aborted", Field{"at", at}, Field{"version", int64(be.Uint16(b))},
			Field{"producer", int64(be.Uint64(b[2:]))}, Field{"first", int64(a.first)},
			Field{"marker", int64(a.last)}, Field{"stable", int64(a.stable)})
	}
	return a, err
}

// txnIndex prints a .txnindex, checks the order of its entries, and checks it against its seal if there is one.
func (r indexes) txnIndex(name string) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	defer w.close()
	if _, ok := baseOf(name, txnSuffix); !ok {
		if err := r.corrupt(at(name, 0, 0), "invalid index name: want 20 digits and %s", txnSuffix); err != nil {
			return err
		}
	}
	if w.size%abortedEntry != 0 {
		if err := r.corrupt(at(name, 0, w.size), "size %d is not a multiple of %d; %s", w.size, abortedEntry, rebuildTxnAdvice); err != nil {
			return err
		}
	}

	c, before := &cursor{w, 0}, abortedTxn{-1, -1, -1}
	for c.pos+abortedEntry <= w.size {
		pos := c.pos
		b, err := c.take(abortedEntry)
		if err != nil {
			return r.unreadable(w, pos, err)
		}
		a, err := r.aborted(name, pos, b)
		if err != nil {
			return err
		}
		if be.Uint16(b) != 0 || a.first < 0 || a.first >= a.last || a.last <= before.last || a.stable < before.stable || a.stable > a.last+1 {
			if err := r.corrupt(at(name, pos, pos+abortedEntry), "the entry is invalid or out of order; %s", rebuildTxnAdvice); err != nil {
				return err
			}
		}
		before = a
	}
	return r.txnSealed(w)
}

const rebuildTxnAdvice = "stop the broker and remove the segment's .seal and .txnindex; the next start rebuilds them"

func (r indexes) txnSealed(w *window) error {
	s, err := r.open(strings.TrimSuffix(w.name, txnSuffix) + sealSuffix)
	if isMissing(err) {
		return r.note(at(w.name, 0, w.size), "its .seal is missing, so only the order of the entries was checked")
	} else if err != nil {
		return err
	}
	defer s.close()
	h, ok, err := seals{r.quietly()}.sealHeader(s)
	if err != nil || !ok {
		return err
	}
	got, err := w.crc(0, w.size)
	if err != nil {
		return r.unreadable(w, 0, err)
	}
	if w.size != h.aborted*abortedEntry || got != h.abortedCRC {
		return r.corrupt(at(w.name, 0, w.size),
			"it has %d bytes and checksum %s, but the seal says %d entries and %s; %s", w.size, hex32(got), h.aborted,
			hex32(h.abortedCRC), rebuildTxnAdvice)
	}
	return nil
}
