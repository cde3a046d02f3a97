package script

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestGoldenPlans pins the plans of scripts/. For example, scripts/testdata/spike.plan.json is the output of
// `loadscript plan --json scripts/spike.star` in the repository root. -update rewrites them.
func TestGoldenPlans(t *testing.T) {
	t.Chdir("../../..")
	files, err := filepath.Glob("scripts/*.star")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, TestSuffix) {
			continue
		}
		s, err := Load(context.Background(), Options{Path: filepath.ToSlash(file)})
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if s.Doc == "" {
			t.Errorf("%s has no docstring", file)
		}
		brokers := 1
		for _, sc := range s.Plan.Scenarios {
			if sc.Cluster != nil {
				brokers = max(brokers, sc.Cluster.Brokers)
			}
		}
		// A quarter of the 3 GiB that the guide promises is left for headers, indexes and the brokers' own files.
		if need := s.Plan.DiskBytes(brokers); need > 2304<<20 {
			t.Errorf("%s stores %d MiB: give its topics a retention", file, need>>20)
		}
		var got bytes.Buffer
		enc := json.NewEncoder(&got)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		if err := enc.Encode(s.Plan); err != nil {
			t.Fatal(err)
		}
		golden := filepath.Join("scripts", "testdata", strings.TrimSuffix(filepath.Base(file), ".star")+".plan.json")
		want, err := os.ReadFile(golden)
		if err == nil && bytes.Equal(want, got.Bytes()) {
			continue
		}
		if !*update {
			t.Errorf("%s is not the plan of %s (-update rewrites it): %v\n%s", golden, file, err, cmp.Diff(string(want), got.String()))
			continue
		}
		if err := os.WriteFile(golden, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// The generator's time series grows by several MiB an hour until it reaches its bound. A trend cannot tell that from a
// leak, and would fail a healthy cluster.
func TestSoakLimitsOnlyTheClustersGrowth(t *testing.T) {
	for _, duration := range []string{"1h", "24h"} {
		s, err := Load(t.Context(), Options{Path: "../../../scripts/soak.star", Settings: []Setting{{Name: "duration", Value: duration}}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, trend := range s.Plan.Scenarios[0].Trends {
			got = append(got, trend.Metric)
		}
		if diff := cmp.Diff([]string{"produce.latency", "broker.memory.rss", "broker.fds", "broker.goroutines"}, got); diff != "" {
			t.Errorf("trends of %s (-want +got):\n%s", duration, diff)
		}
	}
}
