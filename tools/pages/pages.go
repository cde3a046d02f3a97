// Package pages generates reference pages from the programs and checks that they are current. Only tests import it.
package pages

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"regexp"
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
// text (Long), flags or both that several commands have in common: the page prints them once, under the title in Short.
func Commands(root *cobra.Command, shared ...*cobra.Command) []byte {
	p := page{shared: shared}
	fmt.Fprintf(&p, "# Commands of %s\n\nGenerated from the program by `make docs`; do not edit.\n\n", root.Name())
	root.InitDefaultCompletionCmd()
	p.describe(root)
	return append(bytes.TrimRight(p.Bytes(), "\n"), '\n')
}

// minRepeated is the least number of flags for which a command refers to an earlier one instead of repeating them.
const minRepeated = 3

// page is a reference page that is being written.
type page struct {
	bytes.Buffer
	shared    []*cobra.Command
	described []described
}

// described holds the flags whose descriptions are in a command's section.
type described struct {
	command *cobra.Command
	flags   *pflag.FlagSet
}

// describe writes the sections of a command and of its subcommands.
func (p *page) describe(c *cobra.Command) {
	long, flags, inherited := cmp.Or(c.Long, c.Short+"."), c.NonInheritedFlags(), c.InheritedFlags()
	var flagLinks, textLinks []string
	for _, s := range p.shared {
		if !s.HasPersistentFlags() {
			if strings.Contains(long, s.Long) {
				long, textLinks = strings.Replace(long, s.Long, "", 1), append(textLinks, link(s))
			}
			continue
		}
		inherited = without(inherited, s.PersistentFlags())
		if without(s.PersistentFlags(), flags).HasFlags() {
			continue
		}
		long, flags = strings.Replace(long, s.Long, "", 1), without(flags, s.PersistentFlags())
		flagLinks = append(flagLinks, link(s))
	}
	long = blankLines.ReplaceAllString(long, "\n\n")

	fmt.Fprintf(p, "## `%s`\n\n```\n%s\n\nUsage: %s\n", c.CommandPath(), strings.TrimSpace(long), c.UseLine())
	if c.Example != "" {
		fmt.Fprintf(p, "\nExamples:\n%s\n", strings.Trim(c.Example, "\n"))
	}
	p.writeFlags(c, flags)
	if inherited.HasAvailableFlags() {
		from := c.Parent()
		for !from.HasAvailablePersistentFlags() {
			from = from.Parent()
		}
		fmt.Fprintf(p, "\nInherits the flags of `%s`.\n", from.CommandPath())
	}
	p.WriteString("```\n\n")
	p.writeLinks("See also", textLinks)
	if c.HasAvailableSubCommands() {
		p.writeLinks("It and its subcommands also take the", flagLinks)
	} else {
		p.writeLinks("It also takes the", flagLinks)
	}

	if !c.HasParent() {
		for _, s := range p.shared {
			text := strings.TrimSpace(s.Long) + "\n"
			if s.HasPersistentFlags() {
				text += "\nFlags:\n" + s.PersistentFlags().FlagUsages()
			}
			fmt.Fprintf(p, "## %s\n\n```\n%s```\n\n", s.Short, strings.TrimLeft(text, "\n"))
		}
	}
	if c.Name() == "completion" { // its subcommands have a page of boilerplate for each shell
		return
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" {
			p.describe(sub)
		}
	}
}

// blankLines matches the gap that removing a shared paragraph leaves.
var blankLines = regexp.MustCompile(`\n{3,}`)

// link returns a link to the section of a shared command.
func link(shared *cobra.Command) string {
	title := strings.ToLower(shared.Short)
	return fmt.Sprintf("[%s](#%s)", title, strings.ReplaceAll(title, " ", "-"))
}

// writeLinks writes a sentence that begins with lead and lists the links, if there are any.
func (p *page) writeLinks(lead string, links []string) {
	if len(links) == 0 {
		return
	}
	last := len(links) - 1
	list := links[last]
	if last > 0 {
		list = strings.Join(links[:last], ", ") + " and " + list
	}
	fmt.Fprintf(p, "%s %s.\n\n", lead, list)
}

// writeFlags describes a command's flags. It only names those that an earlier command of the same family has described.
func (p *page) writeFlags(c *cobra.Command, flags *pflag.FlagSet) {
	var repeated []string
	var source described
	for _, d := range p.described {
		same := names(without(flags, without(flags, d.flags)))
		if family(d.command) == family(c) && len(same) >= minRepeated && len(same) > len(repeated) {
			repeated, source = same, d
		}
	}
	if repeated != nil {
		flags = without(flags, source.flags)
	}
	p.described = append(p.described, described{c, flags})

	if flags.HasAvailableFlags() {
		fmt.Fprintf(p, "\nFlags:\n%s", flags.FlagUsages())
	}
	if repeated != nil {
		fmt.Fprintf(p, "\nFlags as for `%s`:\n      %s\n", source.command.CommandPath(), strings.Join(repeated, " "))
	}
}

// family returns the top-level command to which c belongs.
func family(c *cobra.Command) *cobra.Command {
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	return c
}

// names returns the flags that --help shows, as a user types them.
func names(flags *pflag.FlagSet) (all []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			all = append(all, "--"+f.Name)
		}
	})
	return all
}

// without returns the flags of all that some does not have with the same description and default.
func without(all, some *pflag.FlagSet) *pflag.FlagSet {
	rest := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.VisitAll(func(f *pflag.Flag) {
		other := some.Lookup(f.Name)
		if other == nil || other.Usage != f.Usage || other.DefValue != f.DefValue {
			rest.AddFlag(f)
		}
	})
	return rest
}
