package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/textfile"
)

// ReassignmentFile is the JSON that kafka-reassign-partitions writes and applies.
type ReassignmentFile struct {
	replicas  map[partitionKey][]int32
	order     []partitionKey
	namesDirs bool // some entry of log_dirs is a path
}

// ReadReassignmentFile reads and checks a file. Errors wrap ErrOptions.
func ReadReassignmentFile(path string) (*ReassignmentFile, error) {
	b, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	f, err := parseReassignments(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrOptions, path, err)
	}
	return f, nil
}

const reassignmentForm = `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[2,3,1]}]}`

// parseReassignments ignores unknown fields, as Kafka does.
func parseReassignments(b []byte) (*ReassignmentFile, error) {
	var in struct {
		Version    *int
		Partitions []struct {
			Topic     string
			Partition *int32
			Replicas  []*int32
			LogDirs   []string `json:"log_dirs"`
		}
	}
	switch err := json.Unmarshal(b, &in); {
	case err != nil && bytes.Contains(b, []byte("Proposed partition reassignment")):
		return nil, errors.New("it has the whole output of --generate; keep only the JSON of the proposed or of the current assignment")
	case err != nil:
		return nil, fmt.Errorf("it must have the form %s: %w", reassignmentForm, err)
	case in.Version != nil && *in.Version != 1:
		return nil, fmt.Errorf("version %d is not supported; it must be 1", *in.Version)
	case len(in.Partitions) == 0:
		return nil, fmt.Errorf("it lists no partitions; it must have the form %s", reassignmentForm)
	}
	f := &ReassignmentFile{replicas: map[partitionKey][]int32{}}
	for i, e := range in.Partitions {
		if e.Topic == "" || e.Partition == nil || len(e.Replicas) == 0 || slices.Contains(e.Replicas, nil) {
			return nil, fmt.Errorf("entry %d of partitions needs a topic, a partition and the IDs of its replicas", i+1)
		}
		key := partitionKey{e.Topic, *e.Partition}
		switch {
		case f.replicas[key] != nil:
			return nil, fmt.Errorf("%s-%d is listed twice", key.topic, key.partition)
		case e.LogDirs != nil && len(e.LogDirs) != len(e.Replicas):
			return nil, fmt.Errorf("%s-%d needs one entry of log_dirs for each replica, or no log_dirs", key.topic, key.partition)
		}
		for _, id := range e.Replicas {
			f.replicas[key] = append(f.replicas[key], *id)
		}
		f.order = append(f.order, key)
		f.namesDirs = f.namesDirs || slices.ContainsFunc(e.LogDirs, func(dir string) bool { return dir != "any" })
	}
	return f, nil
}

// ReassignFile is like Reassign, but gives each partition the replicas that a file lists, in that order. It moves nothing
// if one of the entries is invalid.
func (c *Client) ReassignFile(ctx context.Context, how ReassignOptions, f *ReassignmentFile) ([]Assignment, error) {
	p, err := c.newPlan(ctx, how)
	if err != nil {
		return nil, err
	}
	for _, key := range f.order {
		if p.targets[key] == nil {
			return nil, fmt.Errorf("%s-%d does not exist; `streambus topic list` lists the topics", key.topic, key.partition)
		}
	}
	p.keep(func(part placement.Partition) bool { return f.replicas[keyOf(part)] != nil })
	for i, part := range p.parts {
		to := f.replicas[keyOf(part)]
		if err := p.checkTargets(to, p.parts[i:i+1]); err != nil {
			return nil, fmt.Errorf("%s-%d: %w", part.Topic, part.Index, err)
		}
		p.Assign(&p.parts[i], slices.Clone(to))
	}
	if f.namesDirs {
		how.notify("The paths in log_dirs have no effect: each broker has one data directory.")
	}
	return c.executeExplicit(ctx, p)
}
