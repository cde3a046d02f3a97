package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/wire/schema"
)

const schemaFileHelp = `
The file's extension gives the format: .avsc for Avro, .proto for Protobuf, .json for JSON Schema. For any other, and for - (stdin),
use --type. Each Protobuf import, and each file that a JSON Schema refers to, stands for the latest version of the subject
with the same name, unless --reference says otherwise. Named Avro types from other subjects always need --reference.`

// schemaFile holds the flags that describe a schema in a file.
type schemaFile struct {
	kind       string
	references []string
}

func (f *schemaFile) flags(c *cobra.Command) {
	c.Flags().StringVar(&f.kind, "type", "", "the `FORMAT`: avro, protobuf or json (default: by the file's extension)")
	c.Flags().StringArrayVar(&f.references, "reference", nil,
		"resolve a type or import in another subject: `NAME=SUBJECT[@VERSION]`; repeatable")
}

// read returns the schema in a file, with its references resolved to version numbers.
func (f *schemaFile) read(ctx context.Context, c *cobra.Command, registry *admin.Registry,
	subject, path string) (v admin.SchemaVersion, err error) {
	v.Subject = strings.TrimSpace(subject)
	if v.Schema, err = readSchema(c, path); err != nil {
		return v, err
	}
	if v.Type, err = f.format(path, v.Schema); err != nil {
		return v, err
	}
	if v.References, err = change.References(v.Type, v.Schema, f.references); err != nil {
		return v, err
	}
	for i, r := range v.References {
		target, err := registry.Version(ctx, r.Qualified(v.Subject), r.Version)
		if err != nil {
			return v, fmt.Errorf("reference %s: %w; register it first, or use --reference %[1]s=SUBJECT", r.Name, err)
		}
		v.References[i].Version = target.Version
	}
	return v, nil
}

func readSchema(c *cobra.Command, path string) (string, error) {
	in := c.InOrStdin()
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", fmt.Errorf("%w: %w", errUsage, err)
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(in, schema.MaxText+1))
	if len(text) > schema.MaxText {
		return "", fmt.Errorf("%s is larger than %d bytes, the limit for a schema", path, schema.MaxText)
	}
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(text), nil
}

func (f *schemaFile) format(path, text string) (schema.Type, error) {
	name := f.kind
	if name == "" {
		name = map[string]string{".avsc": "avro", ".proto": "protobuf", ".json": "json"}[filepath.Ext(path)]
		var top struct{ Type any }
		if json.Unmarshal([]byte(text), &top) == nil && top.Type == "record" { // no JSON Schema has this type
			name = "avro"
		}
	}
	if name == "" {
		return "", fmt.Errorf("%w: cannot tell the format of %s: use --type avro, protobuf or json", errUsage, path)
	}
	t, err := schema.ParseType(name)
	if err != nil {
		return "", fmt.Errorf("%w: --type: %w", errUsage, err)
	}
	return t, nil
}
