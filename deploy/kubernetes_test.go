//go:build e2e

package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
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

// readStatefulSet parses the StatefulSet of the chart without TLS, whose certificate would not fit the test's addresses.
func readStatefulSet(t *testing.T) statefulSet {
	t.Helper()
	manifests, err := render(t, "--set=insecure=true")
	if err != nil {
		t.Fatal(err)
	}
	files := yaml.NewDecoder(strings.NewReader(manifests))
	for {
		var s statefulSet
		if err := files.Decode(&s); errors.Is(err, io.EOF) {
			t.Fatal("the chart has no StatefulSet")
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

// The chart's three brokers bootstrap a cluster and go through a rolling restart without a producer error.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "streambus")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	p := startAll(ctx, t, program, pods(t))
	client := newClient(t, kgo.SeedBrokers(p.addresses("9092")...))
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 6, -1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, client)
	for i := len(p.running) - 1; i >= 0; i-- { // the order of a StatefulSet
		load.more()
		p.stop(i)
		p.start(i)
		p.ready(ctx, i)
	}
	load.verify()
}
