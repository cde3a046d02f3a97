// Package web renders the console: HTML pages on the web listener (package httpd), with a little JavaScript for refresh
// and charts. It is a Kafka client inside the broker. Each HTTP request gets an admin.Client whose in-process
// connections carry the user's identity, so ACLs, quotas and the audit log apply as they do to any client.
//
// # Adding a page
//
// Add a line to routes (routes.go), a handler that returns the page's data, and templates/NAME.html, which defines
// "title" and "content" and gets the data as .Data. Files named templates/_*.html hold shared blocks. All of
// assets/*.css and assets/*.js is served with every page. A change is a form in forms (form.go), and needs no template.
// Each route and form needs a case in the broker's TestConsolePermissions.
//
// Pass each command that a page shows through the request's Command, which names the cluster.
//
// An element with an id and the attribute data-live is refreshed in place every five seconds.
//
// # Invariants
//
//	W1   The console has no privileges of its own: it cannot import the broker's state (tools/layers/policy.txt),
//	     and it gets the schema registry only as a session of the user.
//	W2   Rates, lags, connections and searches are authorized on the broker that holds the data.
//	W3   A request without credentials is User:ANONYMOUS only if a Kafka listener without authentication is at least
//	     as reachable. Beyond loopback the listener needs TLS and authentication, or --insecure.
//	W4   The Host header is always checked, which defeats DNS rebinding.
//	W5   GET changes nothing. Requests from other origins are refused, except for following a link. There is no CORS.
//	W6   Data is only ever text: no template.HTML, no inline script, no framing. Control and bidirectional characters
//	     are shown escaped.
//	W7   No input is executed, or used as a URL, host or file path.
//	W8   Credentials are checked on every request and never logged. ACLs see the TCP peer's address.
//	W9   A search states the range that it covered. An unreachable broker shows as missing, never as zero.
//	W10  Browsing joins no group and commits no offset.
//	W11  Every change is audited with the principal and listener=web. A destructive form needs the name typed and
//	     carries the topic ID, so that a stale page cannot delete a re-created topic.
//	W12  Concurrent requests, request bodies, table rows, exports and the time of a request are bounded.
//	W13  A form reads its input and reports its result through package change, as its command does. The cluster applies a
//	     submission once, and finishes it even if the request ends.
package web
