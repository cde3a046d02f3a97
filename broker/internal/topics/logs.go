package topics

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine"
)

func logName(topic string, partition int) string { return fmt.Sprintf("%s-%d", topic, partition) }

// reportStrangers names the logs that no topic has (T2).
func reportStrangers(e *engine.Engine, i *meta.Image, log *slog.Logger) {
	known := map[string]bool{logName(MetadataTopic, 0): true}
	for t := range i.Topics.Values() {
		for n := range t.Partitions {
			known[logName(t.Name, n)] = true
		}
	}
	for _, name := range e.Names() {
		if !known[name] {
			log.Warn("a log in the data directory belongs to no topic; it is left alone", "log", name)
		}
	}
}

// vacant makes sure that no log of an earlier life, nor a folder of somebody else's, is in the way of the partitions [lo, hi) (T3). Errors: ErrInTheWay.
func vacant(e *engine.Engine, topic string, lo, hi int) error {
	for i := lo; i < hi; i++ {
		if err := e.Vacant(logName(topic, i)); err != nil {
			return fmt.Errorf("%w: %w", ErrInTheWay, err)
		}
	}
	return nil
}

// dropLogs drops the logs of the partitions [lo, hi), as far as they are there.
func dropLogs(e *engine.Engine, topic string, lo, hi int) error {
	return each(hi-lo, atOnce, func(i int) error {
		if err := e.Drop(logName(topic, lo+i)); !errors.Is(err, engine.ErrNoLog) {
			return err
		}
		return nil
	})
}

// dropAll drops the logs for which f says so.
func dropAll(e *engine.Engine, f func(topic string, partition int) bool) error {
	logs := slices.DeleteFunc(e.Names(), func(name string) bool {
		dash := strings.LastIndexByte(name, '-')
		n, err := strconv.Atoi(name[dash+1:])
		return dash < 0 || err != nil || logName(name[:dash], n) != name || !f(name[:dash], n)
	})
	return each(len(logs), atOnce, func(i int) error { return e.Drop(logs[i]) })
}
