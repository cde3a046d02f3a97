package change

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
)

// Names returns names without the spaces around them.
func Names(typed ...string) (names []string) {
	for _, name := range typed {
		names = append(names, strings.TrimSpace(name))
	}
	return names
}

var groupedDigits = regexp.MustCompile(`^-?\d{1,3}(,\d{3})+$`)

// Digits returns a number without the spaces around it and without thousands separators. It only trims other text.
func Digits(text string) string {
	text = strings.TrimSpace(text)
	if groupedDigits.MatchString(text) {
		return strings.ReplaceAll(text, ",", "")
	}
	return text
}

// pair parses KEY=VALUE. what names the item in an error.
func pair(what, item string) (key, value string, err error) {
	key, value, ok := strings.Cut(item, "=")
	if !ok || strings.TrimSpace(key) == "" {
		return "", "", invalid("%s %.100q: must be KEY=VALUE", what, item)
	}
	return strings.TrimSpace(key), strings.TrimSpace(value), nil
}

// Headers parses KEY=VALUE items, and keeps their order and duplicate keys.
func Headers(items []string) (all []admin.Header, err error) {
	for _, item := range items {
		key, value, err := pair("header", item)
		if err != nil {
			return nil, err
		}
		all = append(all, admin.Header{Key: key, Value: []byte(value)})
	}
	return all, nil
}

// parseSettings parses KEY=VALUE items.
func parseSettings(items []string) (map[string]string, error) {
	all := map[string]string{}
	for _, item := range items {
		key, value, err := pair("setting", item)
		if err != nil {
			return nil, err
		}
		all[key] = settingValue(key, value)
	}
	return all, nil
}

// settingValue converts a duration such as 7d to milliseconds, and a size such as 1 GB to bytes, if the key has that
// unit. It returns any other value unchanged, for the broker to judge.
func settingValue(key, value string) string {
	isDuration, isSize := strings.HasSuffix(key, ".ms"), strings.HasSuffix(key, ".bytes")
	if _, err := strconv.ParseInt(Digits(value), 10, 64); err == nil && (isDuration || isSize) {
		return Digits(value)
	}

	switch now := time.Now(); {
	case isDuration && !strings.HasPrefix(value, "@"):
		at, err := admin.ParsePosition(value+" ago", now)
		if age := now.Sub(at.Time); err == nil && age%time.Millisecond == 0 {
			return strconv.FormatInt(age.Milliseconds(), 10)
		}
	case isSize:
		if n, err := admin.ParseQuota("producer_byte_rate", value); err == nil && strings.HasSuffix(value, "B") {
			return strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return value
}

func parsePosition(text string) (admin.Position, error) {
	at, err := admin.ParsePosition(text, time.Now())
	if err != nil {
		return at, invalid("%w", err)
	}
	return at, nil
}

// parseScope parses items of the forms "orders", "orders:0,4", and "orders-4" as pages and errors name a partition. An
// item without a colon may list several names. A topic that is named without partitions selects all of them.
func parseScope(items []string, isTopic func(name string) bool) (admin.Scope, error) {
	scope := admin.Scope{}
	add := func(topic string, partitions []int32) {
		if before, named := scope[topic]; len(partitions) == 0 || (named && len(before) == 0) {
			scope[topic] = nil
		} else {
			scope[topic] = slices.Compact(slices.Sorted(slices.Values(append(before, partitions...))))
		}
	}

	for _, item := range items {
		names := strings.Fields(strings.ReplaceAll(item, ",", " "))
		if len(names) == 0 || strings.Contains(item, ":") {
			topic, partitions, err := admin.ParseTopicPartitions(item)
			if err != nil {
				return nil, invalid("%w", err)
			}
			add(topic, partitions)
			continue
		}
		for _, name := range names {
			dash := strings.LastIndexByte(name, '-')
			p, err := strconv.ParseUint(name[dash+1:], 10, 31)
			if dash > 0 && err == nil && !isTopic(name) && isTopic(name[:dash]) {
				add(name[:dash], []int32{int32(p)})
			} else {
				add(name, nil)
			}
		}
	}
	return scope, nil
}

// readScope is parseScope for the topics of a cluster. It decides on one listing, so that a failed lookup cannot turn
// the topic orders-1 into a partition of orders.
func readScope(ctx context.Context, a *admin.Client, items []string) (admin.Scope, error) {
	var topics []admin.Topic
	var listErr error
	scope, err := parseScope(items, func(name string) bool {
		if topics == nil && listErr == nil {
			topics, listErr = a.Topics(ctx, true)
		}
		return slices.ContainsFunc(topics, func(t admin.Topic) bool { return t.Topic == name })
	})
	if listErr != nil {
		return nil, listErr
	}
	return scope, err
}

// exactOrTrimmed looks up a name as it was typed and, if that is missing, without the spaces around it. Other clients
// can create names with such spaces, and those must remain reachable.
func exactOrTrimmed[T any](name string, missing func(error) bool, lookup func(string) (T, error)) (string, T, error) {
	found, err := lookup(name)
	if trimmed := strings.TrimSpace(name); missing(err) && trimmed != name && trimmed != "" {
		name = trimmed
		found, err = lookup(name)
	}
	return name, found, err
}
