package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/script/docgen"
)

const (
	// stubsFile is where Pyright looks for additional built-ins.
	stubsFile = "__builtins__.pyi"
	// scriptPattern selects the files without Pyright's diagnostics, which would call every loaded name undefined.
	scriptPattern = `"**/*.star"`
)

func newStubs(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "stubs [DIR]", Short: "Set up completion for scripts in an editor",
		Long: `Writes __builtins__.pyi, from which the Pyright language server completes and documents built-ins, their parameters and
the @std library. DIR is the folder that you open in the editor, by default the current one. Configure the editor to
treat *.star files as Python, and run the command again after upgrading loadscript.

Unless DIR has a pyrightconfig.json or a pyproject.toml, the command also writes a pyrightconfig.json that turns off
Python's diagnostics for scripts. Use loadscript check to find errors.`,
		Example: `  loadscript stubs
  loadscript stubs loadtests`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			dir := "."
			if len(args) > 0 {
				dir = args[0]
			}
			return writeStubs(dir, stdout)
		},
	}
}

// writeStubs writes the stubs and Pyright's configuration. It never replaces a file that the user wrote.
func writeStubs(dir string, stdout io.Writer) error {
	write := func(path, text string) error {
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			return usagef("%v: name a writable directory", err)
		}
		_, err := fmt.Fprintf(stdout, "wrote %s\n", path)
		return err
	}
	stubs, config := filepath.Join(dir, stubsFile), filepath.Join(dir, "pyrightconfig.json")
	if old, _ := os.ReadFile(stubs); len(old) > 0 && !strings.HasPrefix(string(old), strings.TrimSpace(docgen.StubsHeader)) {
		return usagef("%s exists, and loadscript did not write it: move it, or name another directory", stubs)
	}
	if err := write(stubs, docgen.Stubs()); err != nil {
		return err
	}
	// A new pyrightconfig.json would override the settings in pyproject.toml.
	for _, path := range []string{config, filepath.Join(dir, "pyproject.toml")} {
		if old, err := os.ReadFile(path); err == nil {
			if !strings.Contains(string(old), scriptPattern) {
				output.Printf(stdout, "kept %s: add %s to Pyright's ignore list there\n", path, scriptPattern)
			}
			return nil
		}
	}
	return write(config, `{"ignore": [`+scriptPattern+"]}\n")
}
