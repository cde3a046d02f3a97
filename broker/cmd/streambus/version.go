package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/release"
)

// versionInfo is the output of the version command.
type versionInfo struct {
	Version  string     `json:"version"`
	Commit   string     `json:"commit"`
	Modified bool       `json:"modified"` // the build had uncommitted changes
	Go       string     `json:"go"`
	Platform string     `json:"platform"`
	IO       string     `json:"io"` // the disk I/O backend of this build on this host
	APIs     []apiRange `json:"apis"`
}

type apiRange struct {
	Key  int16  `json:"key"`
	Name string `json:"name"`
	Min  int16  `json:"min"`
	Max  int16  `json:"max"`
}

func versionCommand() *cobra.Command {
	var asJSON, apis bool
	var f format
	c := &cobra.Command{
		Use:     "version",
		Short:   "Print the version, the commit and the supported Kafka API versions",
		Long:    "Print the version and the commit. With --apis, in a pipe or in JSON, also print the supported Kafka API versions.",
		Example: "  streambus version\n  streambus version --apis\n  streambus version --json | jq -r .commit",
		Args:    cobra.NoArgs,
		RunE: asFailure(func(c *cobra.Command) error {
			a := buildVersion()
			if !asJSON && !f.json {
				if !c.Flags().Changed("apis") {
					apis = columns.Of(c.OutOrStdout()) == 0
				}
				return a.print(c.OutOrStdout(), apis)
			}
			return printJSON(c.OutOrStdout(), a)
		}),
	}
	c.Flags().BoolVar(&asJSON, "json", false, "the same as --format json")
	c.Flags().BoolVar(&apis, "apis", false, "also print the Kafka API versions")
	c.Flags().Var(&f, "format", "output format: text or json")
	return c
}

func buildVersion() versionInfo {
	b := release.Running()
	a := versionInfo{Version: b.Version, Commit: b.Commit, Modified: b.Modified, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, IO: engine.IO()}
	for _, r := range api.Served() {
		a.APIs = append(a.APIs, apiRange{int16(r.Key), r.Key.String(), r.Min, r.Max})
	}
	return a
}

// String returns the line that --version prints.
func (a versionInfo) String() string {
	changed := ""
	if a.Modified {
		changed = " with changes"
	}
	return fmt.Sprintf("streambus %s, commit %s%s, %s, %s", a.Version, a.Commit, changed, a.Go, a.Platform)
}

func (a versionInfo) print(w io.Writer, apis bool) error {
	text := fmt.Sprintf("%s\ndisk I/O by %s\n", a, a.IO)
	if apis {
		text += "\n" + renderRows(a.APIs, columns.Of(w))
	}
	// A second write could fail once `head -1` has exited.
	_, err := io.WriteString(columns.Fit(w), text)
	return err
}
