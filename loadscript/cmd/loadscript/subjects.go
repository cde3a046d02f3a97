package main

import (
	"bytes"
	"context"

	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
	"github.com/streambus/streambus/wire/client"
)

// useRegistry lets the script read subjects from the registry that the flags will name.
func (f *scriptFlags) useRegistry(flags *registryFlags, secure *securityFlags) {
	f.registryFlags, f.secure = flags, secure
}

// registry returns the registry that the flags name, or nil. It may use the OAuth token of the given brokers.
func (f *scriptFlags) registry(brokers []string) (*schema.Registry, error) {
	if f.registryFlags == nil {
		return nil, nil
	}
	var cluster client.Security
	if f.registryFlags.url != "" && len(brokers) > 0 {
		var err error
		if cluster, err = f.security(brokers); err != nil {
			return nil, err
		}
	}
	return f.registryFlags.registry(f.secure.ca, cluster)
}

// readWithSubjects evaluates a script. The sandbox has no network, so a script that misses subjects is evaluated again
// after they are fetched.
func readWithSubjects(ctx context.Context, o script.Options, registry *schema.Registry) (*script.Script, error) {
	stderr := o.WithDefaults().Print
	o.Progress, o.Scans = stderr, map[string]datafile.Summary{}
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
