package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommandLine(t *testing.T) {
	for _, bad := range [][]string{{}, {"-keep", "a", "-base", "b"}, {"-base", "a"}, {"-keep", "a", "-count", "0"}} {
		if err := run(context.Background(), bad, io.Discard, io.Discard); err == nil {
			t.Errorf("%v was accepted", bad)
		}
	}
	err := run(context.Background(), []string{"-base", t.TempDir(), "-out", t.TempDir()}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "make benchmark-baseline") {
		t.Errorf("a missing baseline: %v", err)
	}
}

func TestOnlySelectedPackagesAreBuilt(t *testing.T) {
	for pattern, want := range map[string]bool{"": true, "/fsync": true, "Protocol/a|Storage_Read$/hot": true, "(a/b|Write)": true,
		"Protocol_(Encode|Decode)": false, "Protocol/(a|Write)": false} {
		if selects(pattern, "../../engine") != want {
			t.Errorf("%q: want %v", pattern, want)
		}
	}
}

func TestOnlyACompleteBaselineReplacesThePrevious(t *testing.T) {
	for want, failure := range map[string]error{"commit=old notes=old wire.test=old": context.Canceled, "commit=new notes=old": nil} {
		dir := t.TempDir()
		for _, name := range []string{commitFile, "notes", "wire.test"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("old"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		err := replaceBaseline(dir, func(staging string) error {
			return errors.Join(os.WriteFile(filepath.Join(staging, commitFile), []byte("new"), 0o644), failure)
		})
		var got []string
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			text, _ := os.ReadFile(filepath.Join(dir, f.Name()))
			got = append(got, f.Name()+"="+string(text))
		}
		if !errors.Is(err, failure) || strings.Join(got, " ") != want {
			t.Errorf("got %s and %v, want %s and %v", got, err, want, failure)
		}
	}
}

// The regression gate must not miss a kind of load that the storage suite measures.
func TestTheSelectionHasEachKindOfStorageLoad(t *testing.T) {
	var selected string
	for _, s := range suites {
		selected += strings.Join(s.selection, "\n") + "\n"
	}
	for _, kind := range []string{"Storage_Write/", "/sustained\n", "Storage_Read/", "Storage_Sequential/", "Storage_Random/",
		"Storage_Index/", "Producer_Throughput/", "Consumer_Throughput/", "Protocol_Decode/", "Protocol_Compress/"} {
		if !strings.Contains(selected, kind) {
			t.Errorf("the default selection lacks %q", kind)
		}
	}
}
