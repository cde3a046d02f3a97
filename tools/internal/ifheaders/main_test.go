package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFind(t *testing.T) {
	for statement, want := range map[string]int{
		"if ok {}":                      0,
		"if v, ok := m[k]; ok {}":       0,
		"if err = f(); err != nil {}":   0,
		"if s.n, err = f(); s.n > 0 {}": 0,
		"if s.plan = nil; ok {}":        1,
		"if a, b = b, a; a > 0 {}":      1,
		"if n++; n > 3 {}":              1,
		"if f(); ok {}":                 1,
		"if c <- 1; ok {}":              1,
		"if ok {} else if f(); ok {}":   1,
		"go func() { if f(); ok {} }()": 1,
		"if f(); ok { if g(); ok {} }":  2,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "p.go"), []byte("package p\nfunc _() { "+statement+" }"), 0o600); err != nil {
			t.Fatal(err)
		}
		if found, err := find(dir); err != nil || len(found) != want {
			t.Errorf("%s: found %v, %v; want %d", statement, found, err, want)
		}
	}
}
