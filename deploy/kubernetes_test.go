//go:build e2e

package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/tools/testenv"
)

// statefulSet holds the fields of a StatefulSet that the tests use.
type statefulSet struct {
	Kind string
	Spec struct {
		Replicas int
		Template struct {
			Spec struct {
				Containers []struct {
					Args []string
					Env  []struct {
						Name, Value string
						ValueFrom   struct {
							FieldRef struct {
								FieldPath string `yaml:"fieldPath"`
							} `yaml:"fieldRef"`
						} `yaml:"valueFrom"`
					}
				}
			}
		}
	}
}

// readStatefulSet parses the StatefulSet in kubernetes.yaml.
func readStatefulSet(t *testing.T) statefulSet {
	t.Helper()
	files := yaml.NewDecoder(strings.NewReader(text(t, "kubernetes.yaml")))
	for {
		var s statefulSet
		if err := files.Decode(&s); errors.Is(err, io.EOF) {
			t.Fatal("kubernetes.yaml has no StatefulSet")
		} else if err != nil {
			t.Fatal(err)
		}
		if s.Kind == "StatefulSet" {
			return s
		}
	}
}

// pods returns the StatefulSet's brokers in the namespace "apps".
func pods(t *testing.T) (all []deployed) {
	t.Helper()
	s := readStatefulSet(t)
	container := s.Spec.Template.Spec.Containers[0]
	for i := range s.Spec.Replicas {
		d := deployed{args: container.Args, names: map[string]string{}}
		for _, port := range []string{"9092", "9093"} {
			d.names[fmt.Sprintf("streambus-%d.streambus-brokers.apps.svc:%s", i, port)] = port
		}
		fields := map[string]string{"metadata.name": fmt.Sprint("streambus-", i), "metadata.namespace": "apps",
			"metadata.labels['apps.kubernetes.io/pod-index']": fmt.Sprint(i)}
		var before []string // a value may refer to earlier variables
		for _, e := range container.Env {
			value := e.Value
			if field := e.ValueFrom.FieldRef.FieldPath; field != "" {
				value = fields[field]
			}
			value = strings.NewReplacer(before...).Replace(value)
			if value == "" || strings.Contains(value, "$(") {
				t.Fatalf("%s is %q", e.Name, value)
			}
			before = append(before, "$("+e.Name+")", value)
			d.env = append(d.env, e.Name+"="+value)
		}
		all = append(all, d)
	}
	return all
}

// The three brokers of kubernetes.yaml bootstrap a cluster and go through a rolling restart without a producer error.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "streambus")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	p := startAll(ctx, t, program, pods(t))
	client, err := kgo.NewClient(kgo.SeedBrokers(p.addresses("9092")...), kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 6, -1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	var sent atomic.Int64
	rolling, rolled := context.WithCancel(ctx)
	var producing sync.WaitGroup
	producing.Go(func() {
		for ; rolling.Err() == nil; sent.Add(1) {
			if err := client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(sent.Load()))).FirstErr(); err != nil {
				t.Errorf("record %d: %v", sent.Load(), err)
				return
			}
		}
	})
	defer producing.Wait()
	defer rolled()
	more := func(n int64) {
		end := sent.Load() + n
		testenv.Eventually(t, "more records are acknowledged", func() bool { return sent.Load() >= end || t.Failed() })
	}
	for i := len(p.running) - 1; i >= 0; i-- { // the order of a StatefulSet
		more(100)
		p.stop(i)
		p.start(i)
		p.ready(ctx, i)
	}
	more(100)
	rolled()
	producing.Wait()
	client.AddConsumeTopics("orders")
	seen := map[string]int{}
	for int64(len(seen)) < sent.Load() && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for i := range sent.Load() {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d is there %d times", i, n)
		}
	}
	t.Logf("%d records while three brokers were replaced", sent.Load())
}
