// Package console tests the web console of real brokers, over HTTP and in Chromium. It has the broker's benchmarks of
// make benchmark-console.
package console
