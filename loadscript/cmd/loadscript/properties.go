package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/wire/client"
)

// clientFiles are the files with client properties. Either is empty if the command line does not name it.
type clientFiles struct {
	config *client.Properties // --command-config
	driver *client.Properties // the client blocks of --omb-driver
}

// readConfig reads --command-config once, because it may be a pipe.
func (f *scriptFlags) readConfig() (err error) {
	if f.files.config != nil {
		return nil
	}
	f.files = clientFiles{&client.Properties{}, &client.Properties{}}
	if f.config != "" {
		if f.files.config, err = client.ReadProperties(f.config); err != nil {
			return usagef("--command-config: %v", err)
		}
	}
	return nil
}

// plainSettings returns the defaults as parameters of the script that runs if none is named. That script passes them all
// to produce(), which would override the file.
func plainSettings(d plan.Defaults) (list []script.Setting) {
	add := func(set bool, name, value string) {
		if set {
			list = append(list, script.Setting{Name: name, Value: value, Flag: "--command-config"})
		}
	}
	add(d.Acks != "", "acks", d.Acks)
	add(d.Compression != "", "compression", d.Compression)
	add(d.Linger > 0 || d.NoLinger, "linger", fmt.Sprintf("%dms", d.Linger.Milliseconds()))
	return list
}

// brokers returns the given brokers, or else those of --command-config, or else those of the driver.
func (c clientFiles) brokers(given []string) []string {
	return c.driver.Brokers(c.config.Brokers(given))
}

// connection returns the file that configures TLS and SASL. The benchmark's stock drivers say PLAINTEXT, which leaves the
// choice to the flags and the environment.
func (c clientFiles) connection() *client.Properties {
	if c.config.Has("security.protocol") {
		c.driver.Ignore("--command-config sets it too", "security.protocol")
	} else if protocol := c.driver.Take("security.protocol"); protocol != "" && protocol != "PLAINTEXT" {
		return c.driver
	}
	return c.config
}

// outcomes returns what became of each property, and prints a note for each that was not applied as written.
func (c clientFiles) outcomes(notes io.Writer) (list []report.ClientProperty) {
	for _, p := range []*client.Properties{c.config, c.driver} {
		for _, o := range p.Outcomes() {
			list = append(list, report.ClientProperty{File: p.Path, Line: o.Line, Name: o.Name, Value: o.Value,
				Status: string(o.Status), Reason: o.Reason})
			if o.Status != client.Applied {
				output.Printf(notes, "%s: note: %s is not applied: %s\n", p.Place(o.Line), cmp.Or(o.Name, "this line"), o.Reason)
			} else if o.Reason != "" {
				output.Printf(notes, "%s: note: %s is applied %s\n", p.Place(o.Line), o.Name, o.Reason)
			}
		}
	}
	return list
}
