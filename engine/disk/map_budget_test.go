package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestMapBudget(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	kernel := mapCountFile
	t.Cleanup(func() { mapCountFile = kernel; MapBudget() })
	var held []*Mapping
	expect := func(name string, limit int, want int64) {
		t.Helper()
		mapCountFile = write("limit", fmt.Appendln(nil, limit))
		MapBudget()
		for range limit + 1 {
			m, err := OS{}.Map(name)
			if errors.Is(err, syscall.ENOMEM) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			held = append(held, m)
		}
		if used, budget := MapBudget(); used != want || len(held) != int(want) || budget != int64(limit)*3/4 {
			t.Errorf("at a limit of %d, %d files are mapped and %d counted, of %d; want %d", limit, len(held), used, budget, want)
		}
	}
	small, large := write("small", make([]byte, PageSize)), write("large", make([]byte, PageSize+1))
	expect(small, 40, 15)
	expect(large, 40, 30)
	expect(large, 80, 60) // the operator has raised the limit
	for _, m := range held {
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	mapCountFile = filepath.Join(dir, "missing")
	if used, budget := MapBudget(); used != 0 || budget != 60 {
		t.Errorf("after unmapping, with an unreadable limit: %d of %d, want 0 of 60", used, budget)
	}
}
