package main

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/schema"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
)

// useRegistry lets the script read subjects from the registry that the flags will name.
func (f *scriptFlags) useRegistry(flags *registryFlags, secure *securityFlags) {
	f.registry = func() (*schema.Registry, error) { return flags.registry(secure.ca) }
}

// readWithSchemas evaluates a script. The sandbox has no network, so a script that misses subjects is evaluated again
// after they are fetched. plain says that it is the script of a command line without one.
func (f *scriptFlags) readWithSchemas(ctx context.Context, o script.Options, plain bool) (*script.Script, error) {
	var registry *schema.Registry
	var err error
	if f.registry != nil {
		registry, err = f.registry()
	}
	if plain && err == nil {
		err = choosePlainSchemas(ctx, &o, registry)
	}
	if err != nil {
		return &script.Script{}, err
	}
	stderr := o.WithDefaults().Print
	for {
		var printed bytes.Buffer
		if registry != nil {
			o.Print = &printed
		}
		s, err := sandbox.Read(ctx, o)
		if registry == nil || len(s.MissingSubjects) == 0 {
			_, _ = printed.WriteTo(stderr)
			return s, err
		}
		for _, name := range s.MissingSubjects {
			subject, err := registry.Latest(ctx, name)
			if err != nil {
				return &script.Script{}, usagef("--schema-registry: %v", err)
			}
			o.Subjects = append(o.Subjects, subject)
		}
	}
}

// choosePlainSchemas completes the settings of the plain script. The script may read the directory of --schema. If no
// flag says what to send, it gets the subjects that the registry has for its topic.
func choosePlainSchemas(ctx context.Context, o *script.Options, registry *schema.Registry) error {
	given := map[string]string{}
	o.Settings = slices.Clone(o.Settings)
	for i, s := range o.Settings {
		if given[script.Dashed(s.Name)] = s.Value; s.Name == "schema" && s.Value != "" {
			o.DataDir, o.Settings[i].Value = filepath.Dir(s.Value), filepath.Base(s.Value)
		}
	}
	hasSchema := given["schema"]+given["subject"] != ""
	if hasSchema && given["size"] != "" {
		return usagef("--size does not apply to records from a schema: omit it")
	}
	if registry == nil || hasSchema || given["size"] != "" || given["topic"] == "" {
		return nil
	}
	for _, part := range []struct{ setting, suffix string }{{"subject", "-value"}, {"key-subject", "-key"}} {
		if _, ok := given[part.setting]; ok {
			continue
		}
		subject, err := registry.Latest(ctx, given["topic"]+part.suffix)
		switch {
		case err == nil:
			o.Subjects = append(o.Subjects, subject)
			o.Settings = append(o.Settings, script.Setting{Name: part.setting, Value: subject.Name, Flag: registryFlag})
		case !errors.Is(err, schema.ErrNoSubject):
			return usagef("--schema-registry: %v", err)
		case part.setting == "subject":
			report.Printf(o.WithDefaults().Print, "loadscript: note: %v, so the values are random bytes; --subject names another\n", err)
		}
	}
	return nil
}
