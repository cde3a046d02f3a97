package rundiscovery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// RunList is one run's handle on the run list. Its methods must be called from one goroutine at a time; the heartbeat
// runs concurrently with them.
type RunList struct {
	admin   *kadm.Client
	Group   string // this run's group
	Process string // identifies this process: see processID
	stop    context.CancelFunc
	ended   chan struct{} // closed when the heartbeat has stopped

	commitLock chan struct{}    // serializes commits; a mutex would block a synctest clock
	offsets    map[string]int64 // the last committed, by topic; guarded by commitLock
	heartbeats map[string]heartbeat

	mu   sync.Mutex
	mine map[string]Entry // guarded by mu; by topic
}

// Entry is what a run publishes about a topic that it uses. Runs of other releases read this JSON.
type Entry struct {
	Created  bool     `json:"made,omitempty"`   // a run created the topic, so its last user deletes it
	Released bool     `json:"left,omitempty"`   // the run is done with the topic
	Groups   []string `json:"groups,omitempty"` // the groups with which the run reads it
	Process  string   `json:"where,omitempty"`  // identifies the run's process
	Step     int      `json:"step,omitempty"`   // the barrier step that a segment has reached
	Start    int64    `json:"start,omitempty"`  // when the segment's load starts, in Unix nanoseconds
}

// Peer is another run, as the run list lists it.
type Peer struct {
	Group  string
	beats  int64
	Topics map[string]Entry
}

// heartbeat is the last observed heartbeat of another run.
type heartbeat struct {
	beats    int64
	at       time.Time // when this count was first observed
	advanced bool      // the count has changed since this run first saw it
}

const (
	groupPrefix       = "loadscript-run-"
	heartbeatInterval = 3 * time.Second
	SessionTimeout    = 10 * time.Second // a run without a heartbeat for this long is dead
	maxEntry          = 4000             // bytes; Kafka's offset.metadata.max.bytes is 4096
)

// New returns the handle of the run with the given ID. Nothing is written until Update.
func New(admin *kadm.Client, runID uint64) *RunList {
	return &RunList{admin: admin, Group: fmt.Sprintf("%s%016x", groupPrefix, runID), Process: processID(),
		commitLock: make(chan struct{}, 1), offsets: map[string]int64{},
		heartbeats: map[string]heartbeat{}, mine: map[string]Entry{}}
}

// processID returns a string by which other processes on this machine can tell whether this one is alive, or "" if
// there is none.
func processID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	space, err2 := os.Readlink("/proc/self/ns/pid") // PIDs are unique only within a namespace
	if err != nil || err2 != nil {
		return ""
	}
	began, ok := processStartTime(os.Getpid())
	if !ok {
		return ""
	}
	return fmt.Sprintf("%s %s %d %d", strings.TrimSpace(string(boot)), space, os.Getpid(), began)
}

// processStartTime returns when a process started, in ticks since boot. It returns false for a missing or zombie
// process.
func processStartTime(pid int) (uint64, bool) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return 0, false
	}
	stat, err := proc.Stat()
	if err != nil || stat.State == "Z" || stat.State == "X" {
		return 0, false
	}
	return stat.Starttime, true
}

// processExited reports whether the process with the given ID has exited. known is false if it ran on another machine
// or in another PID namespace.
func processExited(id, self string) (gone, known bool) {
	var boot, space, myBoot, mySpace string
	var pid, myPID int
	var began, myBegan uint64
	if n, _ := fmt.Sscan(id, &boot, &space, &pid, &began); n < 4 {
		return false, false
	}
	if n, _ := fmt.Sscan(self, &myBoot, &mySpace, &myPID, &myBegan); n < 4 || boot != myBoot || space != mySpace {
		return false, false
	}
	now, ok := processStartTime(pid)
	return !ok || now != began, true
}

// Update changes this run's entries and commits them.
func (r *RunList) Update(ctx context.Context, change func(mine map[string]Entry)) error {
	r.mu.Lock()
	change(r.mine)
	r.mu.Unlock()
	return r.commit(ctx)
}

// StartHeartbeat commits the entries periodically until Close.
func (r *RunList) StartHeartbeat(ctx context.Context) {
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	r.ended = make(chan struct{})
	go func() {
		defer close(r.ended)
		for pace.Sleep(ctx, heartbeatInterval) == nil {
			limited, cancel := context.WithTimeout(ctx, heartbeatInterval)
			_ = r.commit(limited) // the next heartbeat retries
			cancel()
		}
	}()
}

func (r *RunList) commit(ctx context.Context) error {
	select {
	case r.commitLock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-r.commitLock }()
	r.mu.Lock()
	mine := maps.Clone(r.mine)
	r.mu.Unlock()
	if len(mine) == 0 {
		return nil
	}
	r.advance(ctx, slices.Collect(maps.Keys(mine)))
	offsets := kadm.Offsets{}
	for topic, e := range mine {
		e.Process = r.Process
		text, err := json.Marshal(e)
		for err == nil && len(text) > maxEntry { // groups that do not fit are protected only by having members
			e.Groups = e.Groups[:len(e.Groups)/2]
			text, err = json.Marshal(e)
		}
		if err != nil {
			return err
		}
		offsets.Add(kadm.Offset{Topic: topic, Partition: 0, At: r.offsets[topic], LeaderEpoch: -1, Metadata: string(text)})
	}
	committed, err := r.admin.CommitOffsets(ctx, r.Group, offsets)
	if err != nil {
		return err
	}
	return committed.Error()
}

// advance raises the offsets of the topics for the next commit. They follow the log end, because lag monitors would
// otherwise take the group for a stuck consumer. They also rise in an idle topic, because that is the heartbeat.
func (r *RunList) advance(ctx context.Context, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, heartbeatInterval/3)
	defer cancel()
	ends, _ := r.admin.ListEndOffsets(ctx, topics...) // a partition without a leader must not stop the heartbeat
	for _, topic := range topics {
		end, _ := ends.Lookup(topic, 0)
		r.offsets[topic] = max(r.offsets[topic]+1, end.Offset)
	}
}

// Others lists the other registered runs.
func (r *RunList) Others(ctx context.Context) ([]Peer, error) {
	listed, err := r.admin.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	var groups []string
	for _, group := range listed.Groups() {
		if strings.HasPrefix(group, groupPrefix) && group != r.Group {
			groups = append(groups, group)
		}
	}
	if len(groups) == 0 {
		return nil, nil
	}
	var list []Peer
	for group, fetched := range r.admin.FetchManyOffsets(ctx, groups...) {
		if kclient.IsGroupNotFound(fetched.Err) { // the run left after it was listed
			continue
		}
		if fetched.Err != nil {
			return nil, fetched.Err
		}
		g := Peer{Group: group, Topics: map[string]Entry{}}
		fetched.Fetched.Each(func(o kadm.OffsetResponse) {
			var e Entry
			if o.Err == nil && json.Unmarshal([]byte(o.Metadata), &e) == nil {
				g.Topics[o.Topic] = e
				g.beats = max(g.beats, o.At)
			}
		})
		was, known := r.heartbeats[group]
		if !known || was.beats != g.beats {
			r.heartbeats[group] = heartbeat{beats: g.beats, at: time.Now(), advanced: known}
		}
		list = append(list, g)
	}
	return list, nil
}

// Presence reports whether another run still uses a topic that it registered. sure is false until a heartbeat or
// SessionTimeout decides.
func (r *RunList) Presence(g Peer, topic string) (present, sure bool) {
	e := g.Topics[topic]
	if e.Released {
		return false, true
	}
	if gone, known := processExited(e.Process, r.Process); known {
		return !gone, true
	}
	last := r.heartbeats[g.Group]
	if time.Since(last.at) >= SessionTimeout {
		return false, true
	}
	return true, last.advanced
}

// Close stops the heartbeat. It removes this run from the run list, unless entries remain for later runs to clean up.
func (r *RunList) Close(ctx context.Context) error {
	if r.stop == nil {
		return nil
	}
	r.stop()
	<-r.ended
	r.stop = nil
	r.mu.Lock()
	stay := len(r.mine) > 0
	r.mu.Unlock()
	if stay || len(r.offsets) == 0 {
		return nil
	}
	return r.Remove(ctx, r.Group)
}

// Remove deletes a run's group from the run list.
func (r *RunList) Remove(ctx context.Context, group string) error {
	deleted, err := r.admin.DeleteGroup(ctx, group)
	if err = cmp.Or(err, deleted.Err); err != nil && !kclient.IsGroupNotFound(err) {
		return err
	}
	return nil
}
