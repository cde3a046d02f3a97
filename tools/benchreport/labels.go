package main

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// phrases has the words for a component of a benchmark's name, or for its key, with VALUE for the value.
var phrases = map[string]string{
	"durability=fsync": "flushed", "durability=interval": "flushed periodically", "durability=page-cache": "not flushed",
	"io=uring": "io_uring", "io=sync": "system calls", "codec=none": "uncompressed", "rate=half": "half load",
	"release=this": "this build", "rate": "VALUE records/s", "record": "VALUE records", "bytes": "VALUE B records",
	"batch": "VALUE batches", "GiB": "VALUE GiB", "security=tls": "TLS", "load": "VALUE", "side": "VALUE",
	"api": "VALUE", "broker": "VALUE", "client": "VALUE", "codec": "VALUE", "event": "VALUE", "scenario": "VALUE",
}

var (
	sizeValue    = regexp.MustCompile(`^(\d+)([KMG]iB|B)$`)
	productValue = regexp.MustCompile(`^(\d+)x(\d+)$`)
)

// words describes a component of a benchmark's name, such as writers=64x5.
func words(component string) string {
	key, value, keyed := strings.Cut(component, "=")
	product := productValue.FindStringSubmatch(value)
	_, err := strconv.Atoi(value)
	switch phrase := cmp.Or(phrases[component], phrases[key]); {
	case !keyed:
		return component
	case phrase != "":
		return strings.Replace(phrase, "VALUE", grouped(sizeValue.ReplaceAllString(value, "$1 $2")), 1)
	case product != nil && key == "writers":
		return counted(product[1], key) + " with " + product[2] + " in flight"
	case product != nil && key == "partitions":
		return counted(product[1], "topics") + " of " + counted(product[2], key)
	case err == nil && strings.HasSuffix(key, "s"):
		return counted(value, key)
	}
	return key + " " + value
}

func counted(n, plural string) string {
	if n == "1" {
		return "1 " + strings.TrimSuffix(plural, "s")
	}
	return grouped(n) + " " + plural
}

// components returns the parts of a name, without the "s" of a rate such as 1k/s.
func components(name string) []string {
	return slices.DeleteFunc(strings.Split(name, "/"), func(p string) bool { return p == "s" })
}

// describe puts components in words.
func describe(components []string) string {
	var all []string
	for _, c := range components {
		all = append(all, words(c))
	}
	return strings.Join(all, ", ")
}

// describeName puts a whole name in words.
func describeName(name string) string {
	return strings.Replace(describe(components(name)), "_", " ", 1)
}

// labels describes each result without what all of them have in common, which it adds to the title.
func (g *group) labels() (title string, labels []string) {
	shared := func(c string) bool {
		return len(g.results) > 1 && !slices.ContainsFunc(g.results, func(r result) bool { return !slices.Contains(components(r.tail()), c) })
	}
	for _, r := range g.results {
		own := describe(slices.DeleteFunc(components(r.tail()), shared))
		labels = append(labels, cmp.Or(own, "default")+strings.TrimPrefix(r.title(), r.tail()))
	}
	common := slices.DeleteFunc(components(g.results[0].tail()), func(c string) bool { return !shared(c) })
	if len(common) == 0 {
		return g.title, labels
	}
	return g.title + " (" + describe(common) + ")", labels
}

// peerTitles are the headings of the other sides of bench/peers.
var peerTitles = []labelled{{"kafka", "Kafka"}, {"kafka-flush", "flushing Kafka"}, {"nats", "NATS"}, {"nats-sync", "flushing NATS"},
	{"device", "device"}, {"bare-server", "bare server"}}

func peerTitle(r result) string {
	_, title := label(peerTitles, r, "peer")
	return title
}
