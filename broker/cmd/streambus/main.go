// Command streambus runs the StreamBus broker and its admin tools. It parses flags, calls packages broker and admin,
// and maps errors to exit codes.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/columns"
)

// Exit codes; 75 and 78 are those of sysexits.h.
const (
	exitFailure     = 1
	exitUsage       = 2
	exitLocked      = 75
	exitConfig      = 78
	exitInterrupted = 130
)

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	root := rootCommand()
	root.SetArgs(args)
	err := root.Execute()
	if log, ok := root.ErrOrStderr().(*logWriter); ok {
		defer log.flush()
	}
	if err == nil {
		return 0
	}
	fmt.Fprintln(messages(root), "streambus:", err)
	return exitCode(err)
}

// failure marks a runtime error. Any other error is a usage error.
type failure struct{ error }

func (f failure) Unwrap() error { return f.error }

func exitCode(err error) int {
	var f failure
	var e startupError
	switch {
	case errors.As(err, &e):
		return exitOf(e.err)
	case errors.Is(err, config.ErrInvalid), errors.Is(err, broker.ErrPlaintext):
		return exitConfig
	case errors.Is(err, engine.ErrLocked):
		return exitLocked
	case errors.As(err, &f):
		return exitFailure
	}
	return exitUsage
}

// asFailure marks the errors of f as failures.
func asFailure(f func(*cobra.Command) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) error {
		if err := f(c); err != nil {
			return failure{err}
		}
		return nil
	}
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "streambus",
		Short: "A storage-first event-streaming broker that speaks the Kafka protocol",
		Long: `StreamBus is a Kafka-compatible event-streaming broker. It flushes every record to disk before acknowledging it.

  streambus broker                                   listen on 127.0.0.1:9092; console on :9645, health and metrics on :9644
  streambus topic create greetings                   on that broker, or any Kafka cluster at --bootstrap-server
  echo hello | streambus topic produce greetings
  streambus topic consume greetings --from start -e
  kcat -b 127.0.0.1:9092 -C -t greetings -e          any Kafka client works

Exit codes: 0 success, 1 failure, 2 usage error, 75 the data directory is in use, 78 invalid configuration.`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	version := root.Flags().Bool("version", false, "print the version and the commit")
	root.RunE = func(c *cobra.Command, _ []string) error {
		if *version {
			_, err := fmt.Fprintln(c.OutOrStdout(), buildVersion())
			return err
		}
		return c.Help()
	}
	root.AddCommand(brokerCommand(), topicCommand(), groupCommand(), schemaCommand(), configCommand(), userCommand(), clientCommand(),
		aclCommand(), mirrorCommand(), tlsCommand(), clusterCommand(), bucketCommand(), restoreCommand(), logCommand(), versionCommand())
	root.SetGlobalNormalizationFunc(normalizeFlagName)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasAvailableSubCommands() && c != root {
			if c.Flags().NArg() > 0 { // the flag belongs to a misspelled subcommand
				return unknownCommand(c, c.Flags().Arg(0))
			}
			return fmt.Errorf("%w: %w; %s --help lists the flags, and the commands are %s",
				errUsage, err, c.CommandPath(), strings.Join(commandsOf(c), ", "))
		}
		if meant := suggestFlag(c, err); meant != "" {
			return fmt.Errorf("%w: %w; did you mean %s? See %s --help", errUsage, err, meant, c.CommandPath())
		}
		return fmt.Errorf("%w: %w; see %s --help", errUsage, err, c.CommandPath())
	})
	addUsageHints(root)
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		var text strings.Builder
		out := c.OutOrStdout()
		c.SetOut(&text)
		help(c, args)
		c.SetOut(out)
		_, _ = io.WriteString(out, columns.Help(text.String(), columns.Of(out)))
	})
	return root
}

// kafkaFlags maps flags of Kafka's command-line tools to their equivalents.
var kafkaFlags = map[string]string{
	"from-beginning": "--from start", "max-messages": "--max", "partitions": "streambus topic add-partitions TOPIC --total N",
	"producer-property": "--acks or --compression", "consumer.config": "--command-config",
	"producer.config": "--command-config",
}

// suggestFlag returns the flag that the user probably meant by an unknown one, or "".
func suggestFlag(c *cobra.Command, err error) string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || len(unknown.GetSpecifiedName()) < 2 {
		return ""
	}
	var names []string
	c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	for _, n := range names {
		if strings.HasPrefix(n, unknown.GetSpecifiedName()) {
			return "--" + n
		}
	}
	if same := kafkaFlags[unknown.GetSpecifiedName()]; same != "" {
		return same
	}
	if n := config.Nearest(names, unknown.GetSpecifiedName()); n != "" {
		return "--" + n
	}
	return ""
}

// addUsageHints makes the argument errors of c and its subcommands show the correct usage.
func addUsageHints(c *cobra.Command) {
	for _, sub := range c.Commands() {
		addUsageHints(sub)
	}
	check := c.Args
	if check == nil {
		return
	}
	c.Args = func(c *cobra.Command, args []string) error {
		err := check(c, args)
		switch {
		case err == nil:
			return nil
		case c.HasAvailableSubCommands() && len(args) > 0:
			return unknownCommand(c, args[0])
		}
		return fmt.Errorf("%w: %w; expected: %s", errUsage, err, c.UseLine())
	}
}

func unknownCommand(c *cobra.Command, name string) error {
	return fmt.Errorf("%w: %s has no command %q; it has %s", errUsage, c.CommandPath(), name, strings.Join(commandsOf(c), ", "))
}

func commandsOf(c *cobra.Command) (names []string) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return names
}
