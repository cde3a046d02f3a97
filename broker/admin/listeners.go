package admin

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Listener is a broker's advertised address, with the security settings that a client needs for it.
type Listener struct {
	Name       string   `json:"name"`
	Address    string   `json:"address"`
	Protocol   string   `json:"protocol"`   // security.protocol
	Mechanisms []string `json:"mechanisms"` // SASL mechanisms; empty without SASL
}

// Listeners lists the client listeners of the first broker that answers, by ID, from its settings. It omits those without
// an address that clients can use.
func (c *Client) Listeners(ctx context.Context) ([]Listener, error) {
	answers, _, err := c.listenersByBroker(ctx)
	if err != nil {
		return nil, err
	}
	return answers[0], nil
}

// BootstrapServers returns the address of the named listener on each broker that has it, in the order of their IDs.
// missing has the IDs of the brokers that are fenced or did not answer.
func (c *Client) BootstrapServers(ctx context.Context, listener string) (addresses []string, missing []int32, err error) {
	answers, missing, err := c.listenersByBroker(ctx)
	for _, l := range slices.Concat(answers...) {
		if strings.EqualFold(l.Name, listener) {
			addresses = append(addresses, l.Address)
		}
	}
	return addresses, missing, err
}

// listenersByBroker returns the listeners of each live broker that answers, and the IDs of the other brokers. It fails
// if none answers.
func (c *Client) listenersByBroker(ctx context.Context) (answers [][]Listener, missing []int32, err error) {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	nodes, _, err := c.nodes(ctx)
	if err != nil {
		return nil, nil, err
	}

	listeners, errs := make([][]Listener, len(nodes)), make([]error, len(nodes))
	limitWait := sync.OnceFunc(func() { time.AfterFunc(probeTimeout, cancel) })
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n.State == "away" {
			continue
		}
		wg.Go(func() {
			listeners[i], errs[i] = c.brokerListeners(ctx, n.ID)
			if errs[i] == nil {
				limitWait()
			}
		})
	}
	wg.Wait()

	for i, n := range nodes {
		if n.State == "away" || errs[i] != nil {
			missing = append(missing, n.ID)
		} else {
			answers = append(answers, listeners[i])
		}
	}
	if len(answers) == 0 {
		return nil, nil, cmp.Or(cmp.Or(errs...), fmt.Errorf("list listeners: %w", ErrUnreachable))
	}
	return answers, missing, nil
}

func (c *Client) brokerListeners(ctx context.Context, id int32) ([]Listener, error) {
	settings, err := c.Settings(ctx, Resource{Broker: strconv.Itoa(int(id))}, true)
	if err != nil {
		return nil, err
	}
	value := map[string]string{}
	for _, s := range settings {
		value[s.Key] = s.Value
	}
	return listenersOf(value), nil
}

func listenersOf(value map[string]string) (all []Listener) {
	list := func(key string) []string {
		return strings.FieldsFunc(value[key], func(r rune) bool { return r == ',' || r == ' ' })
	}
	protocolOf, advertised := map[string]string{}, map[string]string{}
	for _, item := range list("listener.security.protocol.map") {
		name, protocol, _ := strings.Cut(strings.ToUpper(item), ":")
		protocolOf[name] = protocol
	}
	for _, item := range list("advertised.listeners") {
		name, address, _ := strings.Cut(item, "://")
		advertised[strings.ToUpper(name)] = address
	}
	controllers := strings.ToUpper(value["controller.listener.names"])
	for _, item := range list("listeners") {
		name, address, _ := strings.Cut(item, "://")
		l := Listener{Name: strings.ToUpper(name), Address: address}
		if t := advertised[l.Name]; strings.HasPrefix(t, ":") { // an empty advertised host is the listener's own
			l.Address = address[:max(strings.LastIndexByte(address, ':'), 0)] + t
		} else if t != "" {
			l.Address = t
		}
		host, port, err := net.SplitHostPort(l.Address)
		if err != nil || host == "" || host == "0.0.0.0" || host == "::" || port == "0" ||
			slices.Contains(strings.Split(controllers, ","), l.Name) {
			continue
		}
		if l.Protocol = protocolOf[l.Name]; l.Protocol == "" {
			l.Protocol = l.Name
		}
		if strings.HasPrefix(l.Protocol, "SASL_") {
			l.Mechanisms = list("sasl.enabled.mechanisms")
			if own := list("listener.name." + strings.ToLower(name) + ".sasl.enabled.mechanisms"); len(own) > 0 {
				l.Mechanisms = own
			}
		}
		all = append(all, l)
	}
	return all
}
