package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/wire/client"
)

// plainScript runs if the command line names no script; the flags are then its parameters.
const plainScript = bundledPrefix + "load.star"

// scenarioNames are the values of --scenario. Each selects the bundled script of that name.
var scenarioNames = []string{"throughput", "stress", "soak", "spike"}

// chooseScript gives a command line without a script the one that its flags ask for. --scenario is not a flag of the
// command, because a script may have a parameter of that name.
func (cl *commandLine) chooseScript() error {
	path := plainScript
	var rest []script.Setting
	for _, s := range cl.settings {
		switch {
		case s.Name != "scenario":
			rest = append(rest, s)
		case slices.Contains(scenarioNames, s.Value):
			path = bundledPrefix + s.Value + ".star"
		default:
			return usagef("--scenario must be one of %s; `loadscript list` shows more scripts", strings.Join(scenarioNames, ", "))
		}
	}
	cl.scripts, cl.settings = []string{path}, rest
	return nil
}

// readPlain evaluates plainScript. The script may read the directory of --schema.
func (f *scriptFlags) readPlain(ctx context.Context, o script.Options, registry *schema.Registry) (*script.Script, error) {
	c := &formatChooser{given: map[string]string{}, registry: registry, notes: o.WithDefaults().Print}
	c.sample = func(ctx context.Context, topic string) (setup.TopicSample, error) {
		return f.sampleTopic(ctx, topic, c.notes)
	}
	o.Settings = append(plainSettings(o.Defaults), o.Settings...)
	for i, s := range o.Settings {
		c.given[script.Dashed(s.Name)] = s.Value
		if s.Name == "schema" && s.Value != "" {
			o.DataDir, o.Settings[i].Value = filepath.Dir(s.Value), filepath.Base(s.Value)
		}
	}
	f.randomBytes = c.given["size"] != ""
	if err := c.choose(ctx, &o); err != nil {
		return &script.Script{}, err
	}
	s, err := readWithSubjects(ctx, o, registry)
	if err != nil {
		return s, err
	}
	if c.given["records"] != "" && c.given["rate"] == "" {
		c.note("--records runs at the default rate of 1k/s; --rate max sends them as fast as possible")
	}
	return s, c.checkMessages(s.Plan)
}

// clusterUse says how far the evaluation of a command's script depends on the cluster.
type clusterUse int

const (
	// offline never contacts the cluster.
	offline clusterUse = iota
	// previewing goes on without a cluster that does not respond.
	previewing
	// loading is about to send records.
	loading
)

// sampleTopic looks at a topic of the cluster that the flags name. Without one, no topic exists.
func (f *scriptFlags) sampleTopic(ctx context.Context, topic string, notes io.Writer) (s setup.TopicSample, err error) {
	config := kclient.Config{Brokers: f.namedBrokers()}
	if f.use == offline || len(config.Brokers) == 0 || f.unreachable != nil {
		return s, nil
	}
	if err := checkBrokers(config.Brokers); err != nil {
		return s, err
	}
	if config.Security, err = f.security(config.Brokers); err != nil {
		return s, err
	}
	s, err = setup.SampleTopic(ctx, config, cmp.Or(f.clusterLimit, runner.DefaultPrepare), topic)
	if wrong, ok := errors.AsType[*client.AdvertisedError](config.Diagnose(ctx, err)); ok {
		err = fmt.Errorf("%w: %w", kclient.ErrUnreachable, wrong)
	}
	switch {
	case err == nil || errors.Is(err, setup.ErrNotSampled):
		return s, err
	case f.use == loading:
		f.unreachable = err
		return s, nil
	}
	output.Printf(notes, "loadscript: note: the cluster does not respond, so this plan takes %s for a new topic\n", topic)
	return s, nil
}
