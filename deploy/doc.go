// Package deploy holds the deployment files: a container image, Compose files, a Helm chart and its rendered default, a
// systemd unit, a seccomp profile, a scrape configuration, alerts and dashboards. Its only Go code is tests that check
// these files against the broker: every queried metric and every setting exists, and the limits match the docs.
// Package platforms runs the package and the image.
package deploy
