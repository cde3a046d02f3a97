package script

import "slices"

// Reference describes the language, for documentation. The caller must not modify it.
type Reference struct {
	Builtins []*Builtin // every built-in of scripts, in documentation order

	// The same built-ins by subject.
	Scenarios, Stages, Executors, Values, Distributions, Faults, Invariants, Checks, Settings []*Builtin

	Tests   []*Builtin // the extra built-ins of test files
	Modules []Module
	Example string // the shortest useful script
}

// Module is a namespace of built-ins, such as gen or fault.
type Module struct{ Name, Doc string }

// Language returns the reference of the language.
func Language() Reference {
	return Reference{
		Builtins:  builtins,
		Scenarios: slices.Concat(scenarioTables, replayTables), Stages: stageTables, Executors: executorTables,
		Values: slices.Concat(valueTables, entityTables), Faults: faultTables, Checks: checkTables, Settings: settingTables,
		Distributions: distributionTables, Invariants: invariantTables,
		Tests: testTables, Modules: moduleDocs, Example: smokeExample,
	}
}

// TypeName returns the name of the parameter's type, such as "duration".
func (p Param) TypeName() string { return p.Type.name }

// Choices returns the valid values of an enumerated parameter, or nil.
func (p Param) Choices() []string { return p.Type.choices }
