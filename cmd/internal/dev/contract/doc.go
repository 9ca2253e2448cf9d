// Package contract checks that this build is compatible with the previous release, which is the
// commit in .ci/baseline. Only tests import it.
//
// testdata/COMMIT holds the recordings of that commit, one file per part:
//
//	commands  every command of coflux with its flags and their defaults
//	node      the same for coflux-node
//	routes    every HTTP route with its query parameters and request fields
//	openapi   every operation and schema of openapi.json with its types
//	python    every public Python name with its parameters
//	scenario  the outcomes of common commands, requests and Python calls
//
// Every recorded property must still hold, unless testdata/breaks.txt lists the change. New
// entries and new properties are allowed. Each part is checked by a test named TestContract..., in
// the package that can observe it. node/docs/development/releasing.md explains how to record a release.
package contract
