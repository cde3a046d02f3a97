package script

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// Limits of modules.
const (
	maxSource  = 1 << 20 // bytes of one file
	maxModules = 64
)

// display returns a module's name for messages: the script's directory as given, then the relative path.
func (h scriptDir) display(rel string) string {
	if isStd(rel) {
		return rel
	}
	return filepath.Join(h.dir, filepath.FromSlash(rel))
}

// modulePath turns a label into a slash path below the root.
func (h scriptDir) modulePath(importer *source, name string) (string, *Diagnostic) {
	bad := func(msg, suggest string) (string, *Diagnostic) {
		return "", &Diagnostic{Message: fmt.Sprintf("load(%q): %s", diag.Clip(name, 80), msg), Suggest: suggest}
	}
	if isStd(name) {
		return stdPath(name)
	}
	if isStd(importer.name) {
		return bad("@std files can load only other @std files", "")
	}
	if h.root == nil {
		return bad("a script without a directory cannot load modules", "")
	}
	var rel string
	switch {
	case strings.HasPrefix(name, "//"):
		rel = name[2:]
	case strings.HasPrefix(name, ":"):
		dir, err := filepath.Rel(h.dir, filepath.Dir(importer.name))
		if err != nil {
			dir = "."
		}
		rel = path.Join(filepath.ToSlash(dir), name[1:])
		if name == ":" {
			rel = ""
		}
	case strings.Contains(name, "://"):
		return bad("modules must be local files under the script's directory, not URLs", "")
	case strings.HasPrefix(name, "@"):
		return bad("the only @ library is @std", "")
	case strings.HasPrefix(name, "/"):
		return bad("absolute paths are not allowed: // is the script's directory", "")
	default:
		suggest := `"//` + strings.TrimPrefix(name, "./") + `"`
		if strings.Contains(name, "..") {
			suggest = ""
		}
		return bad("start with // (the script's directory) or : (this file's directory)", suggest)
	}
	switch {
	case slices.Contains(strings.Split(strings.TrimPrefix(strings.TrimPrefix(name, "//"), ":"), "/"), ".."):
		return bad("modules must be under the script's directory: .. is not allowed", "")
	case !strings.HasSuffix(rel, ".star"):
		return bad("only .star files can be loaded", "")
	case strings.ContainsAny(rel, "\x00\\"):
		return bad("invalid file name", "")
	}
	rel = path.Clean(rel)
	if rel == path.Clean(filepath.ToSlash(filepath.Base(h.script))) {
		return bad("the main script cannot be loaded as a module: move the shared code into a separate file", "")
	}
	return rel, nil
}

// readModule reads a file under the root. os.Root rejects links that point outside it.
func (h scriptDir) readModule(rel string) ([]byte, *Diagnostic) {
	if isStd(rel) {
		src, err := readStd(rel)
		if err != nil {
			return nil, &Diagnostic{Message: "load: " + err.Error()}
		}
		return src, nil
	}
	f, err := h.root.Open(filepath.FromSlash(rel))
	if err == nil {
		defer f.Close()
		if st, serr := f.Stat(); serr == nil && !st.Mode().IsRegular() {
			return nil, &Diagnostic{Message: fmt.Sprintf("load: %s is not a file", h.display(rel))}
		}
		var src []byte
		if src, err = io.ReadAll(io.LimitReader(f, maxSource+1)); err == nil && len(src) > maxSource {
			return nil, &Diagnostic{Message: fmt.Sprintf("load: %s is larger than 1MiB", h.display(rel))}
		}
		if err == nil {
			if src, err = decodeSource(src); err == nil {
				return src, nil
			}
		}
	}
	d := &Diagnostic{Message: fmt.Sprintf("load: cannot read %s: %s", h.display(rel), reason(err))}
	if errors.Is(err, fs.ErrNotExist) {
		d.Message = fmt.Sprintf("load: file not found: %s", h.display(rel))
		if n := diag.Nearest(path.Base(rel), h.starFiles(path.Dir(rel))); n != "" {
			d.Suggest = `"//` + path.Join(path.Dir(rel), n) + `"`
		}
	}
	return nil, d
}

// reason is the innermost error: "permission denied" instead of "openat lib/x.star: permission denied".
func reason(err error) string {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		return pe.Err.Error()
	}
	return err.Error()
}

func (h scriptDir) starFiles(dir string) []string {
	entries, err := fs.ReadDir(h.root.FS(), dir)
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".star") {
			names = append(names, e.Name())
		}
	}
	return names
}
