package coordinators

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Errors of a coordinator lookup, with their Kafka error codes.
var (
	ErrNotCoordinator = errors.New("this broker is not the coordinator")  // NOT_COORDINATOR
	ErrLoading        = errors.New("coordinator load in progress; retry") // COORDINATOR_LOAD_IN_PROGRESS
)

// loadTimeout is how long a request waits for a coordinator to load. Most loads finish in that time, and a client would
// back off at least as long before it retried.
const loadTimeout = 500 * time.Millisecond

// Coordinator is a group or transaction coordinator. Close fails all pending and future requests.
type Coordinator interface{ Close() }

// Lookup finds the coordinator of an ID. Directory implements it.
type Lookup[C Coordinator] interface {
	Get(ctx context.Context, id string) (C, error)
	TryGet(id string) (C, error)
}

// Directory holds this broker's coordinators of one kind. It is safe for concurrent use.
type Directory[C Coordinator] struct {
	Options[C]
	wg sync.WaitGroup

	mu         sync.Mutex
	partitions int // partitions of the internal topic; 0 if unknown
	instances  map[int32]*instance[C]
	// closed when the partition's latest coordinator has stopped, which can outlast its leadership (O1)
	lastDone map[int32]<-chan struct{}
	closed   bool
}

// Options configure a Directory.
type Options[C Coordinator] struct {
	Open func(ctx context.Context, log partition.Leadership) (C, error) // loads the coordinator of a partition
	// reports whether the metadata makes this broker the ID's coordinator; may precede Update
	IsCoordinator func(id string) bool
	// the partitions that this broker leads according to the metadata
	LedPartitions func() []int32
	// creates the internal topic for a Get that precedes FindCoordinator; if nil, that Get fails
	CreateTopic func(ctx context.Context) error
	Logger      *slog.Logger

	// BelowMinISR lets a coordinator load while its partition is below min ISR. It then also reads writes that were never
	// acknowledged and may yet be lost. That is harmless for an offset commit, but not for the outcome of a transaction.
	BelowMinISR bool
}

// New returns a Directory that runs a coordinator for each led partition passed to Update. The caller must call Close.
func New[C Coordinator](o Options[C]) *Directory[C] {
	return &Directory[C]{Options: o, instances: map[int32]*instance[C]{}, lastDone: map[int32]<-chan struct{}{}}
}

// SetPartitionCount sets the partition count of the internal topic; 0 means that the topic does not exist.
func (d *Directory[C]) SetPartitionCount(partitions int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.partitions = partitions
}

// Update starts or stops a partition's coordinator after a role change, without waiting for it. p is nil if this broker
// has no replica of the partition.
func (d *Directory[C]) Update(index int32, p *partition.Partition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.instances[index]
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
		delete(d.instances, index)
	}
	if leads {
		t, previous := newInstance[C](log), d.lastDone[index]
		d.instances[index], d.lastDone[index] = t, t.done
		d.wg.Go(func() { t.run(d, previous) })
	}
}

// AwaitLoaded waits until every coordinator has loaded or failed to, and returns the errors of those first attempts.
func (d *Directory[C]) AwaitLoaded() (err error) {
	d.mu.Lock()
	instances := maps.Clone(d.instances)
	d.mu.Unlock()
	for _, i := range slices.Sorted(maps.Keys(instances)) {
		t := instances[i]
		select {
		case <-t.ready:
		case <-t.done:
		case <-t.failed:
			err = errors.Join(err, fmt.Errorf("%s: %w", t.log.Log().Name(), t.err))
		}
	}
	return err
}

// Get returns the coordinator of an ID, waiting briefly if it is loading or about to load. Errors: ErrNotCoordinator,
// ErrLoading.
func (d *Directory[C]) Get(ctx context.Context, id string) (none C, err error) {
	if d.lacksTopic() {
		if err := d.CreateTopic(ctx); err != nil {
			return none, fmt.Errorf("%w: %v", ErrNotCoordinator, err)
		}
	}
	for deadline := time.Now().Add(loadTimeout); ; {
		c, err := d.wait(ctx, d.find(id), time.Until(deadline))
		if !errors.Is(err, ErrNotCoordinator) || !d.expects(id) || ctx.Err() != nil || time.Now().After(deadline) {
			return c, err
		}
		time.Sleep(pollInterval) // cheaper for the client than NOT_COORDINATOR and its backoff
	}
}

// lacksTopic reports whether Get must call CreateTopic.
func (d *Directory[C]) lacksTopic() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.partitions == 0 && d.CreateTopic != nil && !d.closed
}

// expects reports whether an Update is about to start the coordinator of an ID.
func (d *Directory[C]) expects(id string) bool { return !d.isClosed() && d.IsCoordinator(id) }

func (d *Directory[C]) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// pollInterval is how often a lookup checks whether Update has caught up with the metadata.
const pollInterval = 5 * time.Millisecond

// TryGet is like Get, but neither waits nor creates the topic.
func (d *Directory[C]) TryGet(id string) (C, error) {
	c, err := d.wait(context.Background(), d.find(id), 0)
	if errors.Is(err, ErrNotCoordinator) && d.expects(id) && !d.lacksTopic() {
		err = ErrLoading
	}
	return c, err
}

// TryGetPartition is like TryGet but takes a partition index.
func (d *Directory[C]) TryGetPartition(index int32) (C, error) {
	d.mu.Lock()
	t := d.instances[index]
	d.mu.Unlock()
	return d.wait(context.Background(), t, 0)
}

// All returns all coordinators in partition order, waiting briefly for those that are loading or about to load. On
// ErrLoading it still returns those that have loaded. After Close it may return ErrNotCoordinator.
func (d *Directory[C]) All(ctx context.Context) ([]C, error) {
	for deadline := time.Now().Add(loadTimeout); ; time.Sleep(pollInterval) {
		all, err := d.all(ctx, time.Until(deadline))
		switch {
		case err != nil || d.upToDate():
			return all, err
		case d.isClosed():
			return nil, ErrNotCoordinator
		case ctx.Err() != nil || time.Now().After(deadline):
			return all, ErrLoading
		}
	}
}

// upToDate reports whether Update has been called for every partition that this broker leads.
func (d *Directory[C]) upToDate() bool {
	led := d.LedPartitions()
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(led, func(i int32) bool { return d.instances[i] == nil || d.instances[i].log.Ended() })
}

// Loaded returns the loaded coordinators in partition order.
func (d *Directory[C]) Loaded() []C {
	all, _ := d.all(context.Background(), 0)
	return all
}

// Each calls f for every loaded coordinator now, and for every loading one before it serves requests.
func (d *Directory[C]) Each(f func(C)) {
	for _, c := range d.loadedOr(f) {
		f(c)
	}
}

// loadedOr returns the loaded coordinators and queues f for the others.
func (d *Directory[C]) loadedOr(f func(C)) (all []C) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.instances {
		if t.loaded() {
			all = append(all, t.c)
		} else {
			t.onLoad = append(t.onLoad, f)
		}
	}
	return all
}

// publish runs the callbacks queued for a loaded coordinator, then makes it visible to lookups.
func (d *Directory[C]) publish(t *instance[C]) {
	for {
		d.mu.Lock()
		callbacks := t.onLoad
		t.onLoad = nil
		if len(callbacks) == 0 {
			close(t.ready)
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		for _, f := range callbacks {
			f(t.c)
		}
	}
}

func (d *Directory[C]) all(ctx context.Context, timeout time.Duration) (all []C, err error) {
	d.mu.Lock()
	instances := maps.Clone(d.instances)
	d.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, i := range slices.Sorted(maps.Keys(instances)) {
		c, one := d.wait(ctx, instances[i], timeout)
		switch {
		case one == nil:
			all = append(all, c)
		case errors.Is(one, ErrLoading):
			err = one
		}
	}
	return all, err
}

func (d *Directory[C]) find(id string) *instance[C] {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.partitions == 0 {
		return nil
	}
	return d.instances[int32(partition.ForKey(id, d.partitions))]
}

// wait returns the instance's coordinator once it has loaded.
func (d *Directory[C]) wait(ctx context.Context, t *instance[C], timeout time.Duration) (none C, err error) {
	if t == nil || t.log.Ended() {
		return none, ErrNotCoordinator
	}
	if !t.loaded() && timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		select {
		case <-t.ready:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	switch {
	case t.log.Ended():
		return none, ErrNotCoordinator
	case !t.loaded():
		return none, ErrLoading
	}
	return t.c, nil
}

// Close stops all coordinators and waits for them.
func (d *Directory[C]) Close() {
	d.mu.Lock()
	d.closed = true
	for _, t := range d.instances {
		t.cancel()
	}
	clear(d.instances)
	d.mu.Unlock()
	d.wg.Wait()
}
