package main

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/internal/config"
)

// settings holds the flags of every command that loads a broker configuration.
type settings struct {
	file     string
	dataDir  string
	set      []string
	dev      bool
	insecure bool
}

func (s *settings) flags(c *cobra.Command) {
	c.Flags().StringVar(&s.file, "config", "", "configuration `FILE`: YAML with Kafka's keys, nested or dotted, or a server.properties")
	c.Flags().StringVar(&s.dataDir, "data-dir", "", "data directory `DIR`, created if missing (the setting log.dirs)")
	c.Flags().StringArrayVar(&s.set, "set", nil,
		"override a setting with `KEY=VALUE`; repeatable, and takes precedence over file and environment")
}

func (s *settings) load() (*config.Config, error) {
	environ := slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return isClientVariable(name)
	})
	return config.Load(config.Sources{Dev: s.dev, File: s.file, Environ: environ, Set: s.set, DataDir: s.dataDir, Insecure: s.insecure})
}
