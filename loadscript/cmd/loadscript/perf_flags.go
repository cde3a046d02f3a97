package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/properties"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/wire/client"
)

// perfFlags are the flags that kafka-producer-perf-test and kafka-consumer-perf-test have in common.
type perfFlags struct {
	brokers, topic, config string
	properties             []string
	records                int64
	printMetrics           bool
}

const propertyFlag = "command-property"

// formerFlags maps the spellings of earlier Kafka releases to those of Kafka 4.4.
var formerFlags = map[string]string{
	"producer-props": propertyFlag, "producer.config": "command-config", "consumer.config": "command-config",
	"messages": "num-records", "broker-list": "bootstrap-server",
}

// noEffect begins the help of a flag that is accepted only so that existing command lines run.
const noEffect = "has no effect: "

// command completes a command that stands for the Kafka tool of its name.
func (f *perfFlags) command(cmd *cobra.Command, run func(cmd *cobra.Command) error) *cobra.Command {
	cmd.Aliases = []string{"kafka-" + cmd.Name(), "kafka-" + cmd.Name() + ".sh"}
	cmd.DisableFlagParsing = true
	flags := cmd.Flags()
	flags.StringVar(&f.brokers, "bootstrap-server", "", "the cluster, as `host:port,...`; overrides the property bootstrap.servers")
	flags.StringVar(&f.topic, "topic", "", "`name` of the topic")
	flags.Int64Var(&f.records, "num-records", 0, "`number` of records (required)")
	flags.StringVar(&f.config, "command-config", "", "client properties `file`")
	flags.StringArrayVar(&f.properties, propertyFlag, nil, "one or more client properties, each as `name=value`; they override the file")
	flags.BoolVar(&f.printMetrics, "print-metrics", false, "print loadscript's own figures at the end")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := flags.Parse(normalizePerfArgs(flags, args)); err != nil {
			return flagError(cmd, err)
		}
		switch {
		case flags.Changed("help"):
			return cmd.Help()
		case flags.Changed("version"):
			return newVersion(cmd.OutOrStdout()).RunE(cmd, nil)
		case flags.NArg() > 0:
			return usagef("unexpected argument %q: `%s --help` lists the flags", flags.Arg(0), cmd.CommandPath())
		case f.records < 1:
			return usagef("--num-records is required, and must be at least 1")
		}
		flags.Visit(func(set *pflag.Flag) {
			if strings.HasPrefix(set.Usage, noEffect) {
				output.Printf(cmd.ErrOrStderr(), "loadscript: note: --%s %s\n", set.Name, set.Usage)
			}
		})
		return run(cmd)
	}
	return cmd
}

// normalizePerfArgs rewrites what the parsers of Kafka's tools accept and pflag does not: former and abbreviated names,
// names with one dash, and several properties after one flag.
func normalizePerfArgs(flags *pflag.FlagSet, args []string) (out []string) {
	name := ""
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if !strings.HasPrefix(arg, "-") || arg == "-h" {
			if name == propertyFlag && arg != "-h" {
				out = append(out, "--"+name)
			}
			out = append(out, arg)
			continue
		}
		written, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		name = fullFlagName(flags, written)
		if f := flags.Lookup(name); f != nil && f.NoOptDefVal == "" && !hasValue && i+1 < len(args) {
			i++
			value, hasValue = args[i], true
		}
		if hasValue {
			out = append(out, "--"+name+"="+value)
		} else {
			out = append(out, "--"+name)
		}
	}
	return out
}

// fullFlagName returns the only flag whose present or former name starts with prefix, or else prefix.
func fullFlagName(flags *pflag.FlagSet, prefix string) string {
	var found []string
	for _, name := range slices.AppendSeq(flagNames(flags), maps.Keys(formerFlags)) {
		if strings.HasPrefix(name, prefix) {
			found = append(found, cmp.Or(formerFlags[name], name))
		}
	}
	if len(found) != 1 {
		return prefix
	}
	return found[0]
}

// connect reads the properties, and returns how to reach the cluster.
func (f *perfFlags) connect() (config kclient.Config, files clientFiles, err error) {
	var overrides []properties.Entry
	for i, p := range f.properties {
		name, value, ok := strings.Cut(p, "=")
		if !ok {
			// The text may be a part of a password, so the error does not quote it.
			return config, files, usagef("property %d of the command line is not name=value: quote a value that has spaces", i+1)
		}
		overrides = append(overrides, properties.Entry{Key: name, Value: value, Raw: value})
	}
	if f.brokers != "" {
		overrides = append(overrides, properties.Entry{Key: "bootstrap.servers", Value: f.brokers})
	}
	files = clientFiles{client.NewProperties(client.CommandLine, overrides), &client.Properties{}}
	err = files.config.Err()
	if f.config != "" {
		files.config, err = client.ReadProperties(f.config, overrides...)
	}
	if err != nil {
		return config, files, usagef("%v", err)
	}
	config.Brokers = files.brokers(nil)
	if len(config.Brokers) == 0 {
		return config, files, usagef("name the cluster with --bootstrap-server HOST:PORT, or with the property bootstrap.servers")
	}
	config.Security, err = new(securityFlags).load(files.config)
	return config, files, err
}
