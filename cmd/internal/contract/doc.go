// Package contract checks that this build is backward compatible with each commit in .ci/baseline.
// Only tests import it.
//
// testdata/COMMIT holds the recordings of a commit, one file per part:
//
//	commands  every command of coflux with its flags and their defaults
//	node      the same for coflux-node
//	routes    every HTTP route with its query parameters and request fields
//	openapi   every operation and schema of openapi.json with its types; empty if there is none
//	python    every public Python name with its parameters
//	scenario  the outcomes of common commands, requests and Python calls
//
// A line is stored only for the newest commit that has it. So the files of the last commit are
// complete, those of an earlier one hold what has changed since, and an empty file is omitted.
//
// Every recorded property must still hold, unless testdata/differences.txt lists the change. New
// entries and new properties are allowed. Each part is checked by a test named TestContract..., in
// the package that can observe it. node/docs/development/recipes.md explains how to record a commit.
package contract
