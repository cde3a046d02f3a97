package script

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A Setting is a parameter value from the command line.
type Setting struct {
	Name  string // as written: "spike-rate"
	Value string
	Flag  string // how it was written, for messages: "--spike-rate", "-p rate"
	Bare  bool   // --name without a value: True for a bool, an error for others
}

// params holds a script's declared parameters and the command-line settings.
type params struct {
	settings []Setting
	used     []bool // by setting
	declared []declared
}

// declared is a parameter that the script has declared.
type declared struct {
	plan.Param
	pos  plan.Pos
	flag string // how the command line set it: "--rate"; empty = default
	raw  string // the value as given

	isString bool
}

// setting returns the last setting of the parameter, or nil, and marks all its settings as used.
func (p *params) setting(name string) (found *Setting) {
	for i, set := range p.settings {
		if canonical(set.Name) == name {
			p.used[i] = true
			found = &p.settings[i]
		}
	}
	return found
}

// unused returns the settings of undeclared parameters.
func (p *params) unused() (settings []Setting) {
	for i, set := range p.settings {
		if !p.used[i] {
			settings = append(settings, set)
		}
	}
	return settings
}

// summary lists the command-line settings, as context for diagnostics.
func (p *params) summary() string {
	var words []string
	for _, d := range p.declared {
		if d.flag != "" {
			words = append(words, fmt.Sprintf("%s %s", d.flag, d.raw))
		}
	}
	return strings.Join(words, " ")
}

// attribute attributes a diagnostic to the command-line flag that supplied the value, if any.
func (p *params) attribute(d *Diagnostic, pr problem, label string) {
	if pr.hard || pr.text == "" {
		return
	}
	for _, prm := range p.declared {
		if prm.flag == "" || prm.raw == "" {
			continue
		}
		at := strings.Index(pr.text, prm.raw)
		if at < 0 || pr.text != prm.raw && (len(prm.raw) < 2 || pr.off < at || pr.off >= at+len(prm.raw)) {
			continue
		}
		msg := strings.TrimPrefix(strings.TrimPrefix(pr.msg, strconv.Quote(pr.text)+" "), strconv.Quote(prm.raw)+" ")
		d.Message = fmt.Sprintf("%s %q: %s", prm.flag, prm.raw, msg)
		d.Flag = true
		d.Example = "" // examples use script syntax
		if d.Suggest != "" && pr.text == prm.raw {
			d.Suggest = fmt.Sprintf("%s %s", prm.flag, unquoteWord(d.Suggest))
		}
		d.Notes = append([]string{fmt.Sprintf("used here as %s; declared by param(%q) at %s", label, prm.Name,
			posText(prm.pos))}, d.Notes...)
		return
	}
}

// unquoteWord unquotes a word that needs no quoting in a shell.
func unquoteWord(s string) string {
	if u, err := strconv.Unquote(s); err == nil && u != "" && !strings.ContainsAny(u, " \t'\"$\\*?[]{}()<>|&;#!~`") {
		return u
	}
	return s
}
