package config

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Docs writes the tables for people, in Markdown: what counts here first, and Kafka's other settings in short lists behind it.
func Docs(w io.Writer) error {
	var out bytes.Buffer
	counts := slices.Concat(brokerDefs, clusterDefs, tlsDefs, logDefs, coordinatorDefs, quotaDefs, loginDefs, accessDefs)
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
	list(&out, "Other names and units", doing(unitDefs))
	list(&out, "Some values are refused", doing(absentDefs))
	idle := slices.DeleteFunc(slices.Concat(Defs, TopicDefs), func(d Def) bool { return d.NoEffect == "" })
	for len(idle) > 0 {
		why := idle[0].NoEffect
		list(&out, "No effect: "+why, slices.DeleteFunc(slices.Clone(idle), func(d Def) bool { return d.NoEffect != why }))
		idle = slices.DeleteFunc(idle, func(d Def) bool { return d.NoEffect == why })
	}
	_, err := out.WriteTo(w)
	return err
}

// DocsOf explains the settings of a name, which a broker, its topics and its groups may each have.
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
			fmt.Fprintf(&out, "It is a setting of %s", part.of)
			if d.NoEffect != "" {
				fmt.Fprintf(&out, ", and has no effect here: %s", d.NoEffect)
			}
			out.WriteString(".\n\n")
		}
	}
	if out.Len() == 0 {
		if n := Nearest(names, name); n != "" {
			return fmt.Errorf("there is no setting %q; did you mean %q?", name, n)
		}
		return fmt.Errorf("there is no setting %q", name)
	}
	_, err := w.Write(append(bytes.TrimSpace(out.Bytes()), '\n'))
	return err
}

// doing are those with an effect.
func doing(table []Def) []Def {
	return slices.DeleteFunc(slices.Clone(table), func(d Def) bool { return d.NoEffect != "" })
}

func (d *Def) doc(w *bytes.Buffer) {
	fmt.Fprintf(w, "## `%s`\n\n%s\n\n%s\n\n", d.Name, d.facts(), d.Doc)
	if d.Why != "" {
		fmt.Fprintf(w, "Why not Kafka's default: %s\n\n", d.Why)
	}
}

// list is one line for each setting; one that a broker and its topics have by the same name is there once.
func list(w *bytes.Buffer, head string, table []Def) {
	fmt.Fprintf(w, "## %s\n\n", head)
	last := ""
	for _, d := range sorted(table) {
		if d.Name == last {
			continue
		}
		last = d.Name
		fmt.Fprintf(w, "* `%s`: %s\n", d.Name, d.Doc)
	}
	w.WriteByte('\n')
}

const docsHead = `# Configuration of the StreamBus broker

Keys are Kafka's. A value comes from, the strongest first: ` + "`--set key=value`" + `, the environment (` + "`STREAMBUS_NODE_ID`" + `: _ is a dot,
__ an underscore, ___ a dash), the file given by ` + "`--config`" + ` (YAML, nested or dotted, or .properties), the default.

Settings that may be changed while the broker runs are changed by ` + "`streambus config set`" + `. What it has set is stronger than all of these, after a
restart, too, until ` + "`streambus config unset`" + ` takes it back. ` + "`streambus config get --broker ID`" + ` shows what counts.

`

const topicsHead = `# Settings of topics

They are given when a topic is created, or changed later, and take effect without a restart. One that is not set follows the
broker's key that is named with it.

`

const groupsHead = `# Settings of groups

`

const restHead = `# Kafka's other settings

All settings of Kafka 4.4.0 are known, so a server.properties starts a broker, and definitions of topics can be brought along. Those below
are kept and shown. A value that asks for something that is not there is refused.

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
	if d.Kind == Int || d.Kind == Long {
		facts = append(facts, d.wanted())
	}
	facts = append(facts, d.Importance.String()+" importance")
	if d.Dynamic {
		facts = append(facts, "may be changed while the broker runs")
	}
	if d.Own {
		facts = append(facts, "StreamBus's own")
	}
	return strings.Join(facts, "; ")
}
