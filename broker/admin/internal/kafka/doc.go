// Package kafka builds the requests and interprets the responses that the admin client and the mirror share.
//
// Each function sends one request through a kmsg.Requestor, so the caller chooses the broker and the timeout, and adds its
// own advice to errors. Unlike franz-go's admin client, the functions use no metadata cache, and an error of one
// resource does not fail the others.
package kafka
