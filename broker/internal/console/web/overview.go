package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// cluster is the brokers and their problems.
type cluster struct {
	admin.Overview
	Nodes  []brokerRow
	Online int
}

// brokerRow is a broker with its data directory.
type brokerRow struct {
	admin.Node
	Dir         admin.LogDir // zero if unknown
	Used        int64        // percent of the file system
	Connections int
}

// brokers describes the cluster.
func (r *request) brokers() (o cluster, err error) {
	var dirs []admin.LogDir
	if r.mayDescribeCluster() {
		concurrently(func() { o.Overview, err = r.admin.Overview(r.ctx) }, func() {
			var err error
			dirs, err = r.admin.LogDirs(r.optional)
			r.warnOptional(err)
		})
	} else {
		o.Overview, err = r.ownOverview()
	}
	for _, n := range o.Brokers {
		row := brokerRow{Node: n, Used: -1, Connections: -1}
		if i := slices.IndexFunc(dirs, func(d admin.LogDir) bool { return d.Broker == n.ID }); i >= 0 {
			if row.Dir = dirs[i]; row.Dir.Total > 0 {
				row.Used = 100 - row.Dir.Usable*100/row.Dir.Total
			}
		}
		o.Nodes = append(o.Nodes, row)
		if n.State == "here" {
			o.Online++
		}
	}
	return o, err
}

// ownOverview is for a user who may not describe the cluster, for whom admin.Overview would audit denials at each
// refresh. It has the live brokers, and the health of the user's topics.
func (r *request) ownOverview() (o admin.Overview, err error) {
	brokers, err := r.admin.Brokers(r.ctx)
	if err != nil {
		return o, err
	}
	for _, b := range brokers {
		o.Cluster = b.Cluster
		o.Brokers = append(o.Brokers, admin.Node{ID: b.ID, Host: b.Host, Port: b.Port, Rack: b.Rack, State: "here",
			Controller: b.Controller, Leads: -1, Copies: -1, Behind: -1})
	}
	topics, err := r.admin.TopicsHealth(r.ctx)
	offline, underReplicated := 0, 0
	for _, t := range topics {
		offline, underReplicated = offline+t.Offline, underReplicated+t.UnderReplicated
	}
	if offline > 0 {
		o.Remarks = append(o.Remarks, "Offline: "+plural(offline, "partition")+" of your topics.")
	}
	if underReplicated > 0 {
		o.Remarks = append(o.Remarks, "Under-replicated: "+plural(underReplicated, "partition")+" of your topics.")
	}
	return o, err
}

// overview is the data of the first page.
type overview struct {
	cluster
	Listed     struct{ Topics, Partitions int } // those in the list of topics, which omits the internal ones
	Groups     []groupRow                       // the first few that have a problem, furthest behind first
	MoreGroups int
	Worst      *groupRow // the group that is furthest behind
	Rates      observe.Rates
	ProduceP99 time.Duration
	Fullest    *brokerRow     // the broker with the least free disk space, in percent
	FullIn     time.Duration  // until the first disk is full; 0 if none is filling up
	Bucket     *bucketSummary // nil without tiered storage, or without the permission
	Charts     []chart
}

func overviewPage(r *request) (any, error) {
	const maxGroups = 3
	var (
		o              overview
		groups         []groupRow
		traffic        observe.Traffic
		topics         []admin.TopicHealth
		err, topicsErr error
	)
	concurrently(func() { o.cluster, err = r.brokers() }, func() { groups = r.groups(observe.GroupsQuery{}) },
		func() { o.Bucket = r.bucket() }, func() { topics, topicsErr = r.admin.TopicsHealth(r.ctx) },
		func() { traffic = r.observer().Traffic(r.ctx, observe.TrafficQuery{Window: r.window()}) })
	if err != nil {
		return nil, err
	}
	r.warnMissing(traffic.Missing)
	r.warn(topicsErr)
	for _, t := range topics {
		if !t.Internal {
			o.Listed.Topics++
			o.Listed.Partitions += t.Partitions
		}
	}
	groups = slices.DeleteFunc(groups, func(g groupRow) bool { return g.Diagnosis.Cause == observe.Abandoned })
	slices.SortStableFunc(groups, func(a, b groupRow) int { return cmp.Compare(b.Behind, a.Behind) })
	if len(groups) > 0 {
		o.Worst = &groups[0]
	}
	for _, g := range groups {
		if g.Diagnosis.Problem && len(o.Groups) < maxGroups {
			o.Groups = append(o.Groups, g)
		} else if g.Diagnosis.Problem {
			o.MoreGroups++
		}
	}
	o.addTraffic(traffic)
	return o, nil
}

func (o *overview) addTraffic(t observe.Traffic) {
	o.Rates, o.ProduceP99 = t.Total, time.Duration(t.ProduceP99.Last()*float64(time.Second))
	var latency, disk []line
	for i := range o.Nodes {
		n := &o.Nodes[i]
		if n.Used >= 0 && (o.Fullest == nil || n.Used > o.Fullest.Used) {
			o.Fullest = n
		}
		report := t.Brokers[n.ID]
		if report == nil || report.Resources == nil {
			continue
		}
		label, x := fmt.Sprint("Broker ", n.ID), report.Resources
		latency, disk = append(latency, line{label, samples(x.ProduceP99)}), append(disk, line{label, samples(x.DiskUsed)})
		n.Connections = x.Connections
		if x.DiskFullIn > 0 && (o.FullIn == 0 || x.DiskFullIn < o.FullIn) {
			o.FullIn = x.DiskFullIn
		}
	}
	add := func(id, title, unit string, lines ...line) {
		if len(lines) > 0 {
			o.Charts = append(o.Charts, chart{id, title, unit, time.Now(), t.Step, lines})
		}
	}
	add("throughput", "Throughput", "B/s", line{"Produced", samples(t.Total.BytesIn)}, line{"Consumed", samples(t.Total.BytesOut)})
	add("latency", "Produce latency, p99", "s", latency...)
	add("records", "Records per second", "", line{"Produced", samples(t.Total.RecordsIn)})
	add("disk", "File system space used", "B", disk...)
}

func brokerPage(r *request) (any, error) {
	var o cluster
	var err error
	concurrently(func() { o, err = r.brokers() },
		func() { r.warnMissing(r.observer().Traffic(r.ctx, observe.TrafficQuery{}).Missing) }) // finds hung brokers
	if err != nil {
		return nil, err
	}
	id := r.PathValue("broker")
	i := slices.IndexFunc(o.Nodes, func(b brokerRow) bool { return strconv.Itoa(int(b.ID)) == id })
	if i < 0 {
		return nil, statusError{http.StatusNotFound, "The cluster has no such broker."}
	}
	page := struct {
		brokerRow
		Settings table[settingRow]
	}{brokerRow: o.Nodes[i]}
	if needs := onCluster(acl.DescribeConfigs)(nil); !r.may(needs) {
		r.warn(statusError{text: fmt.Sprintf("The settings are not shown, because they need the permission %v.", needs)})
	} else if page.State == "here" && !r.cluster.hangs(page.ID) {
		page.Settings, err = r.settingsTable(admin.Resource{Broker: id}, config.Defs)
		r.warn(err)
	}
	return page, nil
}
