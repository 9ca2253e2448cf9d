package state

import "fmt"

// olderReleases names the versions before BaselineRelease by the highest schema number that they
// support. The versions that they report are not reliable.
var olderReleases = map[int]string{2: "0.1.0", 3: "0.2.0", 4: "0.3.0", 5: "0.4.0", 6: "0.5.0", 7: "0.6.0"}

// The schema numbers of the releases that changed the meaning of stored data.
const (
	SchemaCronSyntax  = 2 // cron expressions have their current meaning
	SchemaHistory     = 3 // durable runs record the failures that they handle
	SchemaLayouts     = 4 // values have layouts, and uploads have claims
	SchemaSecretTypes = 6 // SecretStr parameters no longer get plain strings
	SchemaPeriods     = 8 // triggers join by period, and all new code has the safe defaults
)

// IsUnsupported reports whether a node or worker with a schema number is too old to share a mesh
// with this version.
func IsUnsupported(schema int) bool { return schema < Baseline }

// DescribeOlderRelease returns a phrase such as "version 0.5.0" for an unsupported schema number.
func DescribeOlderRelease(schema int) string {
	if release, ok := olderReleases[schema]; ok {
		return "version " + release
	}
	return "a build before version 0.1.0"
}

// UnsupportedVersionError refuses to share a mesh with a node or worker that is older than the
// previous release.
type UnsupportedVersionError struct {
	// Who and Version are phrases such as "node a" and "version 0.5.0".
	Who, Version string
}

func (e *UnsupportedVersionError) Error() string {
	return fmt.Sprintf("%s runs %s, but the oldest version that can share a mesh with this one is %s: "+
		"upgrade every node and worker to %[3]s first, or stop them all and start them all with the new version",
		e.Who, e.Version, BaselineRelease)
}
