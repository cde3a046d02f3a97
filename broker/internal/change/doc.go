// Package change holds what a form of the console shares with its streambus command: how the input is read, what is
// checked first, and the report of what was done. Both pass it the text that a person has typed, and only display
// its results. It reaches the cluster through an admin.Client, and so has no privileges of its own.
//
// A change that destroys data has two steps, which [Planned] describes. A [Plan] travels to the browser and back as its
// token, so any broker can apply it. A token grants nothing: the cluster authorizes each request that applies it.
//
// Errors about the input wrap admin.ErrOptions.
package change
