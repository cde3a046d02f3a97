package coordinators

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
)

// What who asks for a coordinator can be told.
var (
	ErrNotHere = errors.New("another broker coordinates it")                // NOT_COORDINATOR
	ErrLoading = errors.New("its state is being read; try again presently") // COORDINATOR_LOAD_IN_PROGRESS
)

// hold is how long a request waits for a coordinator that loads. That is mostly enough, and clients wait at least as long before they ask again.
const hold = 500 * time.Millisecond

// Coordinator is what a Directory gives. Close answers all who wait, and all who come.
type Coordinator interface{ Close() }

// Directory is the coordinators of one kind on this broker. Its methods may be called by any goroutine.
type Directory[C Coordinator] struct {
	Options[C]
	wg sync.WaitGroup

	sole *C // of a broker that is alone

	mu     sync.Mutex
	size   int // how many partitions the topic has; 0: it is not known here
	terms  map[int32]*term[C]
	last   map[int32]<-chan struct{} // closed when the last term of a partition is over, which may go on after this broker leads no more (O1)
	closed bool
}

// Sole is the Directory of a broker that is alone: one coordinator has everything. It takes it over.
func Sole[C Coordinator](c C) *Directory[C] { return &Directory[C]{sole: &c} }

// Options are what a Directory works with.
type Options[C Coordinator] struct {
	Open   func(ctx context.Context, log partition.Leadership) (C, error) // opens a coordinator over a partition
	Due    func(id string) bool                                           // the metadata says that this broker leads the partition of an id, though Take may not yet
	Led    func() []int32                                                 // the partitions that it leads by the metadata
	Logger *slog.Logger

	// BelowMinISR lets a coordinator load while its partition is below min ISR. It then also reads writes that were never
	// acknowledged and may yet be lost. That is harmless for an offset commit, but not for the outcome of a transaction.
	BelowMinISR bool
}

// New makes a Directory that has a coordinator for each partition that Take gives it. The caller must call Close.
func New[C Coordinator](o Options[C]) *Directory[C] {
	return &Directory[C]{Options: o, terms: map[int32]*term[C]{}, last: map[int32]<-chan struct{}{}}
}

// Size says how many partitions the topic has; 0: there is no such topic, any more or yet.
func (d *Directory[C]) Size(partitions int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.size = partitions
}

// Take says what has become of this broker's part in a partition; nil: it has none. It does not wait for what it begins and ends.
func (d *Directory[C]) Take(index int32, p *partition.Partition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.terms[index]
	var log partition.Leadership
	leads := false
	if p != nil {
		log, leads = partition.Leader{Partition: p}.Leadership()
	}
	if d.closed || leads && old != nil && old.log == log {
		return
	}
	if old != nil {
		old.cancel()
		delete(d.terms, index)
	}
	if leads {
		t, before := newTerm[C](log), d.last[index]
		d.terms[index], d.last[index] = t, t.over
		d.wg.Go(func() { t.run(d, before) })
	}
}

// Of gives the coordinator of an id. It waits a moment for one that loads, or is about to. Errors: ErrNotHere, ErrLoading.
func (d *Directory[C]) Of(ctx context.Context, id string) (C, error) {
	if d.sole != nil {
		return *d.sole, nil
	}
	for until := time.Now().Add(hold); ; {
		c, err := d.wait(ctx, d.find(id), time.Until(until))
		if !errors.Is(err, ErrNotHere) || !d.Due(id) || ctx.Err() != nil || time.Now().After(until) {
			return c, err
		}
		time.Sleep(look) // clients that are told to look elsewhere come back later than that
	}
}

// look is how often to look whether a partition that is due has come.
const look = 5 * time.Millisecond

// Now is Of for who must not wait.
func (d *Directory[C]) Now(id string) (C, error) {
	if d.sole != nil {
		return *d.sole, nil
	}
	c, err := d.wait(context.Background(), d.find(id), 0)
	if errors.Is(err, ErrNotHere) && d.Due(id) {
		err = ErrLoading
	}
	return c, err
}

// At is Now for a partition.
func (d *Directory[C]) At(index int32) (C, error) {
	if d.sole != nil {
		return *d.sole, nil
	}
	d.mu.Lock()
	t := d.terms[index]
	d.mu.Unlock()
	return d.wait(context.Background(), t, 0)
}

// All gives all coordinators, by partition. It waits a moment for those that load, or are about to. Errors: ErrLoading, with those that have.
func (d *Directory[C]) All(ctx context.Context) ([]C, error) {
	for until := time.Now().Add(hold); ; time.Sleep(look) {
		all, err := d.all(ctx, time.Until(until))
		switch {
		case err != nil || d.whole():
			return all, err
		case ctx.Err() != nil || time.Now().After(until):
			return all, ErrLoading
		}
	}
}

// whole says that Take has come for all partitions that this broker leads.
func (d *Directory[C]) whole() bool {
	if d.sole != nil {
		return true
	}
	led := d.Led()
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(led, func(i int32) bool { return d.terms[i] == nil || d.terms[i].log.Ended() })
}

// Loaded gives the coordinators that there are, by partition.
func (d *Directory[C]) Loaded() []C {
	all, _ := d.all(context.Background(), 0)
	return all
}

// Each has f called with each coordinator that there is, and with those that load when they have, before anybody is given them.
func (d *Directory[C]) Each(f func(C)) {
	for _, c := range d.loadedOr(f) {
		f(c)
	}
}

// loadedOr gives the coordinators that there are, and leaves f to the others.
func (d *Directory[C]) loadedOr(f func(C)) (all []C) {
	if d.sole != nil {
		return []C{*d.sole}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.terms {
		if t.loaded() {
			all = append(all, t.c)
		} else {
			t.first = append(t.first, f)
		}
	}
	return all
}

// give lets a coordinator that has loaded be given to whoever asks, after what is to be done with it first.
func (d *Directory[C]) give(t *term[C]) {
	for {
		d.mu.Lock()
		first := t.first
		if t.first = nil; len(first) == 0 {
			close(t.ready)
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		for _, f := range first {
			f(t.c)
		}
	}
}

func (d *Directory[C]) all(ctx context.Context, most time.Duration) (all []C, err error) {
	if d.sole != nil {
		return []C{*d.sole}, nil
	}
	d.mu.Lock()
	terms := maps.Clone(d.terms)
	d.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	for _, i := range slices.Sorted(maps.Keys(terms)) {
		c, one := d.wait(ctx, terms[i], most)
		switch {
		case one == nil:
			all = append(all, c)
		case errors.Is(one, ErrLoading):
			err = one
		}
	}
	return all, err
}

func (d *Directory[C]) find(id string) *term[C] {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.size == 0 {
		return nil
	}
	return d.terms[int32(partition.ForKey(id, d.size))]
}

// wait gives the coordinator of a term, once it has loaded.
func (d *Directory[C]) wait(ctx context.Context, t *term[C], most time.Duration) (none C, err error) {
	if t == nil || t.log.Ended() {
		return none, ErrNotHere
	}
	if !t.loaded() && most > 0 {
		timer := time.NewTimer(most)
		defer timer.Stop()
		select {
		case <-t.ready:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	switch {
	case t.log.Ended():
		return none, ErrNotHere
	case !t.loaded():
		return none, ErrLoading
	}
	return t.c, nil
}

// Close ends all coordinators, and waits for them.
func (d *Directory[C]) Close() {
	if d.sole != nil {
		(*d.sole).Close()
		return
	}
	d.mu.Lock()
	d.closed = true
	for _, t := range d.terms {
		t.cancel()
	}
	clear(d.terms)
	d.mu.Unlock()
	d.wg.Wait()
}
