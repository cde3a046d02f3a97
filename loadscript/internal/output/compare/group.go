package compare

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Group is the runs of one side.
type Group struct {
	Label string
	Dirs  []string // of the runs, in order
	Runs  []*report.Results
}

// Load reads one group per argument: a results directory, a directory of them (as written by run --repeat), or a glob
// pattern of either.
func Load(args []string) ([]Group, error) {
	var groups []Group
	for _, arg := range args {
		g := Group{Label: strings.TrimSuffix(arg, string(filepath.Separator))}
		if slices.ContainsFunc(groups, func(other Group) bool { return other.Label == g.Label }) {
			return nil, fmt.Errorf("compare: %s is given twice: cannot compare runs with themselves", g.Label)
		}
		for _, path := range paths(arg) {
			dirs, err := resultDirs(path)
			if err != nil {
				return nil, err
			}
			g.Dirs = append(g.Dirs, dirs...)
		}
		for _, dir := range g.Dirs {
			r, err := output.ReadResults(dir)
			if err != nil {
				return nil, err
			}
			g.Runs = append(g.Runs, r)
		}
		groups = append(groups, g)
	}
	return groups, nil
}

// paths expands a glob pattern. An existing path is taken literally.
func paths(arg string) []string {
	if _, err := os.Stat(arg); err == nil {
		return []string{arg}
	}
	if list, err := filepath.Glob(arg); err == nil && len(list) > 0 {
		slices.SortFunc(list, naturalOrder)
		return list
	}
	return []string{arg}
}

// resultDirs returns path if it contains results, and otherwise its subdirectories that do.
func resultDirs(path string) ([]string, error) {
	if _, err := os.Stat(filepath.Join(path, output.ResultsFile)); err == nil {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("compare: directory not found: %s; pass the directories that `loadscript run --out` wrote", path)
	case err != nil:
		return nil, fmt.Errorf("compare: %w", err)
	}
	var dirs []string
	for _, e := range entries {
		dir := filepath.Join(path, e.Name())
		if _, err := os.Stat(filepath.Join(dir, output.ResultsFile)); err == nil {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("compare: %s and its subdirectories contain no %s: is it a results directory of `loadscript run`?",
			path, output.ResultsFile)
	}
	slices.SortFunc(dirs, naturalOrder)
	return dirs, nil
}

// naturalOrder sorts numeric base names by value: 2 before 10.
func naturalOrder(a, b string) int {
	na, ea := strconv.Atoi(filepath.Base(a))
	nb, eb := strconv.Atoi(filepath.Base(b))
	if ea == nil && eb == nil && na != nb {
		return na - nb
	}
	return strings.Compare(a, b)
}
