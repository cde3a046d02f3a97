package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatCannotBeStarted(t *testing.T) {
	empty := t.TempDir()
	t.Setenv("JAVA_HOME", "")
	for name, c := range map[string]struct {
		opts Options
		is   error
		want string
	}{
		"no Kafka home": {Options{Kind: Kafka, Nodes: 3}, ErrNoKafka, "--kafka-home"},
		"no jars":       {Options{Kind: Kafka, KafkaHome: empty}, ErrNoKafka, empty},
		"unknown kind":  {Options{Kind: "zookeeper"}, nil, "zookeeper"},
		"too many":      {Options{Kind: Kafka, Nodes: 1000}, nil, "at most"},
		"Kafka's disks": {Options{Kind: Kafka, Failpoints: true}, nil, "no failpoints"},
	} {
		c.opts.Dir, c.opts.Log = t.TempDir(), filepath.Join(t.TempDir(), "log")
		_, err := Start(t.Context(), c.opts)
		if err == nil || c.is != nil && !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %v that says %q", name, err, c.is, c.want)
		}
		if left, _ := os.ReadDir(c.opts.Dir); len(left) > 0 {
			t.Errorf("%s: left behind: %v", name, left)
		}
	}
}

func TestFind(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if _, err := Find(""); !errors.Is(err, ErrNoBinary) || !strings.Contains(err.Error(), "go install") {
		t.Errorf("error %v, want ErrNoBinary with the way to install one", err)
	}
	if _, err := Find("/nowhere/streambus"); !errors.Is(err, ErrNoBinary) {
		t.Errorf("error %v, want ErrNoBinary", err)
	}
	bin := filepath.Join(t.TempDir(), "streambus")
	if err := os.WriteFile(bin, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(bin))
	if got, err := Find(""); err != nil || got != bin {
		t.Errorf("Find() = %q, %v; want %q from PATH", got, err, bin)
	}
}
