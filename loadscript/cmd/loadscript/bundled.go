package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
	"github.com/streambus/streambus/scripts"
)

// The bundled scripts are embedded in the program. They are found by name, with or without the scripts/ prefix, unless
// a local file has that name, in the current directory or in scripts/.

// bundledDir is the scripts' directory in a checkout and in packages.
const bundledDir = "scripts"

// bundledPrefix selects a bundled script even if a local file has the same name.
const bundledPrefix = "@std/"

// bundled reports whether path refers to a bundled script.
func bundled(path string) bool {
	if name, own := strings.CutPrefix(path, bundledPrefix); own {
		return slices.Contains(bundledNames(), name)
	}
	return namesBundled(path) && !exists(locate(path))
}

// namesBundled reports whether path is the name of a bundled script, with or without the scripts/ prefix.
func namesBundled(path string) bool {
	name, dir := filepath.Base(path), filepath.Dir(path)
	_, err := fs.Stat(scripts.Files, name)
	return (dir == "." || dir == bundledDir) && err == nil && strings.HasSuffix(name, ".star")
}

// locate returns the file in scripts/ if path is the name of a bundled script and only that directory has the file, as
// in a checkout, where it may have been edited. Otherwise it returns path.
func locate(path string) string {
	if local := filepath.Join(bundledDir, filepath.Base(path)); namesBundled(path) && !exists(path) && exists(local) {
		return local
	}
	return path
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// readBundled reads a bundled script or module.
func readBundled(path string) ([]byte, error) {
	name := strings.TrimPrefix(filepath.ToSlash(filepath.Clean(path)), bundledPrefix)
	return scripts.Files.ReadFile(strings.TrimPrefix(name, bundledDir+"/"))
}

// bundledNames lists the bundled scripts.
func bundledNames() (names []string) {
	entries, _ := scripts.Files.ReadDir(".") // embedded, so it cannot fail
	for _, e := range entries {
		if !e.IsDir() && !strings.HasSuffix(e.Name(), script.TestSuffix) {
			names = append(names, e.Name())
		}
	}
	return names
}

// nearBundled suggests a bundled script for a missing path, or returns "".
func nearBundled(path string) string {
	name := filepath.Base(path)
	if !strings.HasSuffix(name, ".star") {
		name += ".star"
	}
	for _, n := range bundledNames() {
		if n == name {
			return n
		}
	}
	return diag.Nearest(name, bundledNames())
}

// The path "-" reads a script from stdin. Results and messages call it stdin.
const (
	stdinPath = "-"
	stdinName = "stdin"
)

const maxStdin = 1<<20 + 1 // one byte more than the script size limit

func readStdin(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxStdin))
	if err != nil {
		return nil, usagef("reading the script from stdin: %v", err)
	}
	if text == nil {
		text = []byte{}
	}
	return text, nil
}

// length formats a script's duration with default parameters, or "?" if it is unknown or the script has errors.
func length(cmd *cobra.Command, path string) string {
	s, err := sandbox.Read(cmd.Context(), (&scriptFlags{}).options(path, nil, nil))
	if err != nil {
		return "?"
	}
	var sum time.Duration
	for i := range s.Plan.Scenarios {
		d, known := s.Plan.Scenarios[i].Length()
		if !known {
			return "?"
		}
		sum += d
	}
	return plan.FormatDuration(sum)
}

func newList(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "list [DIR]", Short: "List local and bundled scripts",
		Long: `Lists the scripts in a directory (default: scripts, or the current directory) with their default duration and the first
line of their docstring. Without an argument it also lists the bundled scripts, which you can run by name.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := bundledDir
			if len(args) > 0 {
				dir = args[0]
			} else if st, err := os.Stat(dir); err != nil || !st.IsDir() {
				dir = "."
			}
			if _, err := os.Stat(dir); err != nil {
				return usagef("directory not found: %s", dir)
			}
			var paths []string
			for _, name := range starFiles(dir) {
				if !strings.HasSuffix(name, script.TestSuffix) {
					paths = append(paths, filepath.Join(dir, name))
				}
			}
			if len(args) > 0 && len(paths) == 0 {
				return usagef("no .star files in %s", dir)
			}
			if len(args) == 0 {
				for _, name := range bundledNames() {
					if bundled(name) {
						paths = append(paths, name)
					}
				}
			}
			return listScripts(cmd, stdout, paths)
		},
	}
}

func listScripts(cmd *cobra.Command, w io.Writer, paths []string) error {
	var table columns.Table
	for _, path := range paths {
		title, err := script.Title(path)
		if bundled(path) {
			if text, readErr := readBundled(path); readErr == nil {
				title, err = script.TitleOf(path, text)
			}
		}
		if err != nil {
			title = "(" + err.Error() + ")"
		}
		table.Add(path, length(cmd, path), title)
	}
	_, err := io.WriteString(w, table.Render(columns.Of(w)))
	return err
}
