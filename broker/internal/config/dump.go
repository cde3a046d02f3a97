package config

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// masked replaces a sensitive value (C4).
const masked = "[hidden]"

func (d *Def) shown(raw string) string {
	// An invalid URL may hold a misplaced secret.
	if raw != "" && (d.Sensitive || d.Name == remoteURL && checkRemoteURL(Value{Raw: raw}) != "") {
		return masked
	}
	return raw
}

func sorted(table []Def) []*Def {
	out := make([]*Def, len(table))
	for i := range table {
		out[i] = &table[i]
	}
	slices.SortFunc(out, func(a, b *Def) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Dump writes every setting with its value and source, in a format that Load accepts. It includes settings without
// effect only if they are set.
func (c *Config) Dump(w io.Writer) error {
	for _, d := range sorted(Defs) {
		v := c.Value(d.Name)
		if d.NoEffect != "" && v.Source == Default || d.Nullable && v.Raw == "" || isUnit(d.Name) {
			continue
		}
		if err := d.dump(w, "", v); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.named)) {
		for _, key := range slices.Sorted(maps.Keys(c.named[name])) {
			d, _ := defOfListener(key)
			if err := d.dump(w, listenerPrefix+strings.ToLower(name)+"."+strings.TrimSuffix(key, d.Name), c.named[name][key]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Def) dump(w io.Writer, prefix string, v Value) error {
	_, err := fmt.Fprintf(w, "%-40s # %s\n", prefix+d.Name+": "+yamlScalar(d, d.shown(v.Raw)), v.Source)
	return err
}

func yamlScalar(d *Def, raw string) string {
	if d.Kind == String || d.Kind == List || d.Kind == Class {
		return fmt.Sprintf("%q", raw)
	}
	return raw
}
