// Package script implements the loadscript language. It evaluates a Starlark file once, before the run starts, and
// returns an immutable plan.Plan or all diagnostics. It has no access to the network, the clock, the environment or
// files outside the script's directory. No Starlark runs in the timed path.
//
//	spike.star --parse--> syntax tree --resolve--> program --run--> values --cross-check--> plan.Plan
//	               |                      |                 |                   |
//	               +----------------------+--- Errors: file:line:col, source line, caret, did you mean, example
//
//	s, err := script.Load(ctx, script.Options{Path: "scripts/spike.star"})
//
// One table per built-in (builtins.go) defines its parameters: name, type, default, unit and documentation. Argument
// unpacking, error messages and the reference (package docgen) all derive from it. Package units parses quantities, and
// package threshold parses threshold expressions.
//
// A session is one evaluation: it runs the files (load.go) and finishes the plan (script.go). Each call of a built-in
// has a call site and arguments, from which a build function makes part of the plan.
//
// Invariants:
//
//	S1  Load never panics and always terminates: no while, no recursion, and a step and time limit on every thread.
//	S2  The same source, modules and parameters give the same plan: nothing that the script sees iterates a Go map.
//	S3  A plan is returned only if it has no errors; an error in one call does not hide errors in the next.
//	S4  Every diagnostic points into a file that the user wrote.
//
// Load runs in the caller's process, where steps bound time but not memory: 'a' * (1<<28) takes 256 MiB and no step. The
// commands use sandbox.Read, which runs Load in a child process under resource limits.
package script
