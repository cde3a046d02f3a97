package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// formatChooser decides the keys and values of a run without a script. One unreadable record can stop a topic's
// consumers, so it never guesses. The flags decide first, then the topic's records, and then the topic's subjects.
type formatChooser struct {
	// given holds the parameters that the command line sets, by their flags' names.
	given    map[string]string
	registry *schema.Registry
	sample   func(ctx context.Context, topic string) (setup.TopicSample, error)
	notes    io.Writer

	// existing is one of the topics that exist, or empty if the run creates them all.
	existing string
}

// encoding is the schema of keys or values. The zero value leaves them to the flags and their defaults.
type encoding struct {
	subject plan.Subject
	message string
}

func (e encoding) equal(o encoding) bool {
	return e.subject.ID == o.subject.ID && e.message == o.message
}

const (
	valueAdvice = "choose the values with --subject NAME or --schema FILE, or send random bytes with --size 1KiB"
	keyAdvice   = `choose the keys with --key-subject NAME, or send none with --key-subject ""`
)

// choose adds the settings and subjects that the flags leave open.
func (c *formatChooser) choose(ctx context.Context, o *script.Options) error {
	if c.given["size"] != "" && c.hasSchema() {
		return usagef("--size does not apply to records from a schema: omit it")
	}
	if c.given["size"] != "" && c.given["key-subject"] == "" {
		return nil
	}
	var key, value encoding
	topics := strings.Fields(strings.ReplaceAll(c.given["topic"], ",", " "))
	for i, topic := range topics {
		k, v, err := c.ofTopic(ctx, topic)
		if err != nil {
			return err
		}
		if i > 0 && !(k.equal(key) && v.equal(value)) {
			return usagef("topics %s and %s have different schemas: load them in separate runs, or with a script", topics[0], topic)
		}
		key, value = k, v
	}
	set := func(name, value string) {
		if value != "" && c.given[name] == "" {
			o.Settings = append(o.Settings, script.Setting{Name: name, Value: value, Flag: registryFlag})
		}
	}
	set("subject", value.subject.Name)
	set("message", value.message)
	set("key-subject", key.subject.Name)
	set("key-message", key.message)
	o.Subjects = append(o.Subjects, key.subject, value.subject)
	return nil
}

func (c *formatChooser) hasSchema() bool { return c.given["schema"]+c.given["subject"] != "" }

func (c *formatChooser) valuesGiven() bool { return c.hasSchema() || c.given["size"] != "" }

func (c *formatChooser) note(format string, args ...any) {
	output.Printf(c.notes, "loadscript: note: %s\n", fmt.Sprintf(format, args...))
}

func (c *formatChooser) ofTopic(ctx context.Context, topic string) (key, value encoding, err error) {
	s, err := c.sample(ctx, topic)
	switch {
	case err != nil && !errors.Is(err, setup.ErrNotSampled):
		return key, value, err
	case err != nil && !c.valuesGiven():
		return key, value, usagef("topic %s exists, but %v: %s", topic, err, valueAdvice)
	case s.Exists:
		c.existing = topic
	}
	if s.Record == nil {
		return c.fromSubjects(ctx, topic, s.Exists)
	}
	k, v := schema.Part{Subject: topic + "-key", Data: s.Record.Key}, schema.Part{Subject: topic + "-value", Data: s.Record.Value}
	for _, h := range s.Record.Headers {
		switch h.Key {
		case schema.KeyHeader:
			k.Header = h.Value
		case schema.ValueHeader:
			v.Header = h.Value
		}
	}
	if !s.Foreign && !v.Framed() {
		// The random bytes of earlier runs say nothing about what consumers expect.
		return c.fromSubjects(ctx, topic, true)
	}
	if value, err = c.valueLike(ctx, topic, v); err == nil {
		key, err = c.keyLike(ctx, topic, k)
	}
	return key, value, err
}

// identify returns the encoding of a key or value. An error completes the sentence "They have …".
func (c *formatChooser) identify(ctx context.Context, p schema.Part) (e encoding, err error) {
	switch {
	case !p.Framed():
		return e, errors.New("no schema ID")
	case c.registry == nil:
		return e, errors.New("a schema ID, but --schema-registry URL is missing")
	}
	e.subject, e.message, err = c.registry.Identify(ctx, p)
	return e, err
}

func (c *formatChooser) valueLike(ctx context.Context, topic string, p schema.Part) (encoding, error) {
	e, err := c.identify(ctx, p)
	switch {
	case c.hasSchema():
		return encoding{message: e.message}, nil
	case c.valuesGiven():
		return encoding{}, nil
	case err != nil:
		return e, usagef("nothing was sent, because the values of topic %s have %v\n  %s", topic, err, valueAdvice)
	}
	c.note("the values get %s, like the newest record of topic %s", e.subject.Name, topic)
	return e, nil
}

// keyLike invents no keys without a schema. They could replace real records in a compacted topic, whereas every
// deserializer reads a null key.
func (c *formatChooser) keyLike(ctx context.Context, topic string, p schema.Part) (encoding, error) {
	subject, given := c.given["key-subject"]
	if p.Data == nil || (given && subject == "") {
		return encoding{}, nil
	}
	e, err := c.identify(ctx, p)
	switch {
	case given:
		return encoding{message: e.message}, nil
	case !p.Framed() || c.registry == nil || errors.Is(err, schema.ErrNoSchema):
		c.note("the keys of topic %s have no known schema, so this run sends no keys; a script can generate them", topic)
		return encoding{}, nil
	case err != nil:
		return e, usagef("nothing was sent, because the keys of topic %s have %v\n  %s", topic, err, keyAdvice)
	}
	return e, nil
}

// fromSubjects returns the latest versions of the subjects of a topic whose records show no format.
func (c *formatChooser) fromSubjects(ctx context.Context, topic string, exists bool) (key, value encoding, err error) {
	if c.registry == nil || c.valuesGiven() {
		return key, value, nil
	}
	value.subject, err = c.registry.Latest(ctx, topic+"-value")
	switch {
	case err == nil:
	case !errors.Is(err, schema.ErrNoSubject):
		return key, value, usagef("--schema-registry: %v", err)
	case exists:
		return key, value, usagef("nothing was sent, because neither the records of topic %s nor a subject %[1]s-value show its schema\n  %s",
			topic, valueAdvice)
	default:
		c.note("%v, so a new topic %s gets random bytes; --subject names another", err, topic)
	}
	if _, given := c.given["key-subject"]; !given {
		key.subject, err = c.registry.Latest(ctx, topic+"-key")
		if err != nil && !errors.Is(err, schema.ErrNoSubject) {
			return key, value, usagef("--schema-registry: %v", err)
		}
	}
	return key, value, nil
}

// checkMessages refuses a plan that would send an existing topic the first of several Protobuf messages by default.
func (c *formatChooser) checkMessages(p *plan.Plan) error {
	flow := &p.Scenarios[0].Produce[0]
	for _, v := range flow.Generators() {
		if c.existing == "" || v.Schema == nil || v.Schema.Candidates == nil {
			continue
		}
		flag, names := "--message", v.Schema.Candidates
		if v == flow.Key.Value {
			flag = "--key-message"
		}
		return usagef("nothing was sent, because no record of topic %s shows which message of %s it takes\n  name one with %s: %.500s",
			c.existing, v.Path, flag, strings.Join(names, ", "))
	}
	return nil
}
