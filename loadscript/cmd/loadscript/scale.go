package main

import (
	"strconv"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// commonSettings work with every script, even if it does not declare them.
var commonSettings = []string{"rate", "duration", "nodes"}

// rescale applies --rate, --duration and --nodes to a script that does not declare them.
func rescale(s *script.Script) error {
	for _, set := range s.Unused {
		scale, help := scaleRate, "peak rate; all other rates scale proportionally"
		switch set.Name {
		case "rate":
		case "duration":
			scale, help = scaleDuration, "length of the load; all times scale proportionally"
		case "nodes":
			scale, help = scaleCluster, "number of brokers to start"
		default:
			continue
		}
		if set.Bare {
			return usagef("%s needs a value", set.Flag)
		}
		if err := scale(s.Plan, set); err != nil {
			return err
		}
		s.Plan.Params = append(s.Plan.Params, plan.Param{Name: set.Name, Default: "as the script says", Value: set.Value,
			Help: help, Set: true})
	}
	return nil
}

func scaleCluster(p *plan.Plan, set script.Setting) error {
	n, err := strconv.Atoi(set.Value)
	if err != nil || n < 1 || n > plan.MaxLocalBrokers {
		return usagef("%s %s: want 1 to %d brokers", set.Flag, set.Value, plan.MaxLocalBrokers)
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		scaled := plan.Local{Brokers: n, Pos: s.Pos}
		if s.Cluster != nil {
			scaled.AutopilotDelay = s.Cluster.AutopilotDelay
		}
		s.Cluster = &scaled
	}
	return nil
}

func scaleRate(p *plan.Plan, set script.Setting) error {
	rate, err := units.ParseRate(set.Value)
	switch {
	case err != nil:
		return usagef("%s %s: %v", set.Flag, set.Value, err)
	case rate.Bytes || rate.PerSecond <= 0:
		return usagef("%s %s: want records per second, such as 5k/s", set.Flag, set.Value)
	}
	if err := p.ScaleRate(rate.PerSecond); err != nil {
		return usagef("%s %s: %v", set.Flag, set.Value, err)
	}
	return nil
}

func scaleDuration(p *plan.Plan, set script.Setting) error {
	d, err := units.ParseDuration(set.Value)
	switch {
	case err != nil:
		return usagef("%s %s: %v", set.Flag, set.Value, err)
	case d < time.Second:
		return usagef("%s %s: want 1s or more", set.Flag, set.Value)
	}
	if err := p.ScaleDuration(d); err != nil {
		return usagef("%s %s: %v", set.Flag, set.Value, err)
	}
	return nil
}
