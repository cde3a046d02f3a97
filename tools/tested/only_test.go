package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestTaggedTests(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"plain_test.go":   "package a\n\n//go:build e2e\n\nfunc TestPlain() {}\n",
		"clients_test.go": "//go:build clients\n\npackage a\n\nfunc TestClients() {}\n",
		"linux_test.go":   "//go:build linux && e2e\n\npackage a\n\nfunc FuzzB() {}\n",
		"e2e_test.go": "//go:build e2e\n\npackage a\n\n" +
			"func TestMain() {}\nfunc TestA() {}\nfunc (x) TestMethod() {}\nfunc BenchmarkA() {}\nfunc helper() {}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := taggedTests(dir, "e2e")
	if want := []string{"TestA", "FuzzB"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
