package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// The names of the hooks that restart the user's application, and that check its output.
const (
	Application = "application"
	Verify      = "verify"
)

// Names lists the hooks for brokers.
var Names = []string{"restart", "stop", "kill", "start"}

// Hooks maps the name of a hook to its shell command.
type Hooks map[string]string

// ParseHooks parses arguments of the form name=command. The result may include the Application and Verify hooks.
func ParseHooks(args []string) (Hooks, error) {
	h := Hooks{}
	for _, arg := range args {
		name, command, _ := strings.Cut(arg, "=")
		switch {
		case !slices.Contains(Names, name) && name != Application && name != Verify:
			return nil, fmt.Errorf("unknown hook %q: write restart=COMMAND, or stop=COMMAND or kill=COMMAND together with start=COMMAND, "+
				"or application=COMMAND or verify=COMMAND", name)
		case strings.TrimSpace(command) == "":
			return nil, fmt.Errorf("hook %s has no command: write %[1]s='COMMAND'", name)
		case h[name] != "":
			return nil, fmt.Errorf("hook %s is given twice", name)
		}
		h[name] = command
	}
	switch {
	case h["start"] == "" && h["stop"]+h["kill"] != "":
		return nil, errors.New("a broker that is stopped must be started again: add --hook start=COMMAND")
	case h["start"] != "" && h["restart"]+h["stop"]+h["kill"] == "":
		return nil, errors.New("hook start needs a hook that stops the broker: add --hook stop=COMMAND or --hook kill=COMMAND")
	}
	return h, nil
}

// Faults returns the kinds of fault that the hooks can apply, the gentlest first.
func (h Hooks) Faults() (kinds []string) {
	for _, kind := range []string{plan.FaultRestart, plan.FaultKill} {
		if h.Applies(kind) != "" {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// Applies returns the name of the hook that begins a fault of the given kind, or "" if there is none.
func (h Hooks) Applies(kind string) string {
	for _, name := range map[string][]string{plan.FaultRestart: {"restart", "stop"}, plan.FaultKill: {"kill"}}[kind] {
		if h[name] != "" {
			return name
		}
	}
	return ""
}
