// Package setup provisions the topics and consumer groups of a run, and removes them afterwards. It also protects a
// shared cluster:
//
//   - It deletes only what runs created, and a topic only when no other run uses it (cleanup.go).
//   - It never lets the run join a group that has members or commits from another application (groups.go).
//   - It warns of, or refuses, topics that hold records from other producers (survey.go).
//
// It uses admin requests and samples a few records. It produces nothing and measures nothing.
package setup
