// Package pages generates reference pages from the programs and checks that they are current. Only tests import it.
package pages

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Same fails the test unless file contains text. With rewrite, it writes the file first.
func Same(t testing.TB, file string, text []byte, rewrite bool) {
	t.Helper()
	if rewrite {
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, text) {
		t.Errorf("%s is out of date: run `make docs`", file)
	}
}

// Commands returns the reference page of a program's commands, as --help shows them. Each shared command describes help
// text (Long) and flags that several commands have in common: the page prints them once, under the title in Short.
func Commands(root *cobra.Command, shared ...*cobra.Command) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# Commands of %s\n\nGenerated from the program by `make docs`; do not edit.\n\n", root.Name())
	root.InitDefaultCompletionCmd()
	describe(&b, root, shared)
	return append(bytes.TrimRight(b.Bytes(), "\n"), '\n')
}

func describe(b *bytes.Buffer, c *cobra.Command, shared []*cobra.Command) {
	long, flags, links := cmp.Or(c.Long, c.Short+"."), c.NonInheritedFlags(), ""
	for _, s := range shared {
		if strings.Contains(long, s.Long) {
			long, flags = strings.Replace(long, s.Long, "", 1), without(flags, s.PersistentFlags())
			anchor := strings.ReplaceAll(strings.ToLower(s.Short), " ", "-")
			links += fmt.Sprintf("It also takes the [%s](#%s).\n\n", strings.ToLower(s.Short), anchor)
		}
	}
	fmt.Fprintf(b, "## `%s`\n\n```\n%s\n\nUsage: %s\n", c.CommandPath(), strings.TrimSpace(long), c.UseLine())
	if c.Example != "" {
		fmt.Fprintf(b, "\nExamples:\n%s\n", strings.Trim(c.Example, "\n"))
	}
	if usages := flags.FlagUsages(); usages != "" {
		fmt.Fprintf(b, "\nFlags:\n%s", usages)
	}
	if c.HasAvailableInheritedFlags() {
		from := c.Parent()
		for !from.HasAvailablePersistentFlags() {
			from = from.Parent()
		}
		fmt.Fprintf(b, "\nInherits the flags of `%s`.\n", from.CommandPath())
	}
	b.WriteString("```\n\n" + links)
	if !c.HasParent() {
		for _, s := range shared {
			fmt.Fprintf(b, "## %s\n\n```\n%s\n\nFlags:\n%s```\n\n", s.Short, strings.TrimSpace(s.Long), s.PersistentFlags().FlagUsages())
		}
	}
	if c.Name() == "completion" { // its subcommands have a page of boilerplate for each shell
		return
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" {
			describe(b, sub, shared)
		}
	}
}

// without returns the flags of all that are not in some.
func without(all, some *pflag.FlagSet) *pflag.FlagSet {
	rest := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.VisitAll(func(f *pflag.Flag) {
		if some.Lookup(f.Name) == nil {
			rest.AddFlag(f)
		}
	})
	return rest
}
