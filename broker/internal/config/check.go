package config

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
)

// oneOf returns a check that accepts one of the words, case-sensitively.
func oneOf(words ...string) func(Value) string {
	return func(v Value) string {
		if !slices.Contains(words, v.Raw) {
			return "it must be " + strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
		}
		return ""
	}
}

// someOf returns a check that accepts a list of the words.
func someOf(words ...string) func(Value) string {
	one := oneOf(words...)
	return func(v Value) string {
		items := v.Items
		if items == nil && v.Raw != "" {
			items = []string{v.Raw}
		}
		for _, item := range items {
			if problem := one(Value{Raw: item}); problem != "" {
				return problem
			}
		}
		return ""
	}
}

func ratio(v Value) string {
	if v.Real < 0 || v.Real > 1 {
		return "it must be a number from 0 to 1"
	}
	return ""
}

func cleanupPolicy(v Value) string {
	for _, p := range v.Items {
		if p != "delete" && p != "compact" {
			return "it must be delete, compact, both, or empty to keep everything"
		}
	}
	return ""
}

func gzipLevel(v Value) string {
	if v.Num == 0 {
		return "it must be from 1 to 9, or -1 for the default"
	}
	return ""
}

func checkAssignors(v Value) string {
	for _, a := range v.Items {
		if a != "uniform" && a != "range" {
			return "it must list uniform, range, or both"
		}
	}
	if len(v.Items) == 0 {
		return "it must list uniform, range, or both"
	}
	return ""
}

// checkThrottled accepts PARTITION:BROKER pairs, *, or an empty list.
func checkThrottled(v Value) string {
	const wanted = "it must be *, or a list of PARTITION:BROKER"
	if v.Raw == "*" {
		return ""
	}
	for _, item := range v.Items {
		p, b, ok := strings.Cut(item, ":")
		if _, err := strconv.ParseUint(p, 10, 31); err != nil || !ok {
			return wanted
		}
		if _, err := strconv.ParseUint(b, 10, 31); err != nil {
			return wanted
		}
	}
	return ""
}

func checkPerIP(v Value) string {
	_, problem := PerIP(v.Items)
	return problem
}

// PerIP parses the ADDRESS:COUNT items of max.connections.per.ip.overrides. problem describes an invalid item.
func PerIP(items []string) (limits map[string]int, problem string) {
	limits = map[string]int{}
	for _, item := range items {
		i := strings.LastIndexByte(item, ':')
		if i < 0 {
			return nil, fmt.Sprintf("%q must be ADDRESS:COUNT", item)
		}
		ip := net.ParseIP(strings.Trim(item[:i], "[]"))
		n, err := strconv.ParseUint(item[i+1:], 10, 31)
		if ip == nil || err != nil {
			return nil, fmt.Sprintf("%q must be ADDRESS:COUNT", item)
		}
		limits[ip.String()] = int(n)
	}
	return limits, ""
}

// parseFinite parses a finite number.
func parseFinite(raw string) (float64, bool) {
	f, err := strconv.ParseFloat(raw, 64)
	return f, err == nil && !math.IsNaN(f) && !math.IsInf(f, 0)
}
