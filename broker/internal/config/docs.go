package config

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Docs writes the settings reference in Markdown: the effective settings in full, then Kafka's other settings as lists.
func Docs(w io.Writer) error {
	var out bytes.Buffer
	counts := slices.Concat(brokerDefs, webDefs, clusterDefs, tlsDefs, logDefs, remoteDefs, coordinatorDefs, shareDefs, quotaDefs, saslDefs, accessDefs)
	for _, part := range []struct {
		head  string
		table []Def
	}{{docsHead, counts}, {topicsHead, TopicDefs}, {groupsHead, GroupDefs}} {
		out.WriteString(part.head)
		for _, d := range sorted(part.table) {
			if d.NoEffect == "" {
				d.doc(&out)
			}
		}
	}
	out.WriteString(restHead)
	list(&out, "Alternative names and units", effective(unitDefs))
	list(&out, "Unsupported values are rejected", effective(absentDefs))
	withoutEffect := slices.DeleteFunc(slices.Concat(Defs, TopicDefs), func(d Def) bool { return d.NoEffect == "" })
	for len(withoutEffect) > 0 {
		why := withoutEffect[0].NoEffect
		listNames(&out, "No effect: "+why, slices.DeleteFunc(slices.Clone(withoutEffect), func(d Def) bool { return d.NoEffect != why }))
		withoutEffect = slices.DeleteFunc(withoutEffect, func(d Def) bool { return d.NoEffect == why })
	}
	_, err := out.WriteTo(w)
	return err
}

// DocsOf writes the documentation of the broker, topic and group settings with this name.
func DocsOf(w io.Writer, name string) error {
	var out bytes.Buffer
	var names []string
	for _, part := range []struct {
		of    string
		table []Def
	}{{"brokers", Defs}, {"topics", TopicDefs}, {"groups", GroupDefs}} {
		for _, d := range part.table {
			names = append(names, d.Name)
			if d.Name != name {
				continue
			}
			d.doc(&out)
			fmt.Fprintf(&out, "Applies to %s", part.of)
			if d.NoEffect != "" {
				fmt.Fprintf(&out, ", but has no effect here: %s", d.NoEffect)
			}
			out.WriteString(".\n\n")
		}
	}
	if out.Len() == 0 {
		if n := Nearest(names, name); n != "" {
			return fmt.Errorf("unknown setting %q; did you mean %q?", name, n)
		}
		return fmt.Errorf("unknown setting %q", name)
	}
	_, err := w.Write(append(bytes.TrimSpace(out.Bytes()), '\n'))
	return err
}

// effective returns the settings that have an effect.
func effective(table []Def) []Def {
	return slices.DeleteFunc(slices.Clone(table), func(d Def) bool { return d.NoEffect != "" })
}

func (d *Def) doc(w *bytes.Buffer) {
	fmt.Fprintf(w, "## `%s`\n\n%s\n\n%s\n\n", d.Name, d.facts(), d.Doc)
	if d.DefaultReason != "" {
		fmt.Fprintf(w, "Why the default differs from Kafka's: %s\n\n", d.DefaultReason)
	}
}

// list writes one line per setting.
func list(w *bytes.Buffer, head string, table []Def) {
	fmt.Fprintf(w, "## %s\n\n", head)
	for _, d := range sorted(table) {
		fmt.Fprintf(w, "* `%s`: %s\n", d.Name, d.Doc)
	}
	w.WriteByte('\n')
}

// listNames writes only the names of the settings. A name that brokers and topics share appears once.
func listNames(w *bytes.Buffer, head string, table []Def) {
	var names []string
	for _, d := range sorted(table) {
		names = append(names, "`"+d.Name+"`")
	}
	fmt.Fprintf(w, "## %s\n\n%s\n\n", head, strings.Join(slices.Compact(names), ", "))
}

const docsHead = `# Broker settings

Settings have Kafka's names. In order of precedence, a value comes from ` + "`--set key=value`" + `, the environment
(` + "`STREAMBUS_NODE_ID`" + `: _ is a dot, __ an underscore, ___ a dash), the ` + "`--config`" + ` file (YAML with nested or dotted
keys, or .properties), and the default.

` + "`streambus config set`" + ` changes a dynamic setting without a restart. Its value overrides all of these sources and survives
restarts, until ` + "`streambus config unset`" + ` removes it. ` + "`streambus config get --broker ID`" + ` shows the effective values.

`

const topicsHead = `# Topic settings

Set them when you create a topic, or change them later; no restart is needed. A setting that is not set follows the broker
setting named in its entry, unless the topic has a default of its own.

`

const groupsHead = `# Group settings

Set them with ` + "`streambus config set --group NAME`" + `, before or after the group exists; no restart is needed.

`

const restHead = `# Kafka's other settings

The broker knows all settings of Kafka 4.4.0, so an existing server.properties and existing topic definitions load unchanged.
It stores and describes the settings below, and rejects values that request an unsupported feature.
For a setting that has no effect, ` + "`streambus config docs NAME`" + ` says what it does in Kafka.

`

func (d *Def) facts() string {
	facts := []string{d.Kind.String()}
	switch {
	case d.Broker != "":
		facts = append(facts, "default: the broker's "+d.Broker)
	case d.Default == "":
		facts = append(facts, "no default")
	default:
		facts = append(facts, "default "+d.Default)
	}
	if d.TieredDefault != "" {
		facts = append(facts, "with tiered storage "+d.TieredDefault)
	}
	if bounds := d.bounds(); (d.Kind == Int || d.Kind == Long) && bounds != "" {
		facts = append(facts, bounds)
	}
	facts = append(facts, d.Importance.String()+" importance")
	if d.Dynamic {
		facts = append(facts, "dynamic")
	}
	if d.Own {
		facts = append(facts, "StreamBus only")
	}
	return strings.Join(facts, "; ")
}
