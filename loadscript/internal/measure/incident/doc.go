// Package incident observes what happens to a cluster during a run, whatever the cause. It needs no control over the
// cluster, and no permission beyond describing the run's topics.
//
//	cluster --Watcher--> State --Tracker--> report.Event
//	          (polls)            (pure)
//
// An incident belongs to brokers. It begins when one stops responding, drops its connection, leaves the metadata or an
// ISR, and ends when it is back in all of them. Leader changes belong to the latest incident, or else form their own.
//
// The Watcher holds a connection to each broker. A restart closes it, so even one between two polls is seen.
package incident
