package state

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Deployment is versioned code that the mesh itself distributes to the nodes of a workspace.
type Deployment struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// ServedModules lists the modules that new runs load from the current version.
	ServedModules []string `codec:"s,omitempty"`
	// Versions ends with the current version. Until scheduler/migrate has run, it may have all
	// retained ones, oldest first. View.Versions reads both layouts.
	Versions []DeployedVersion `codec:"v"`
	// Script marks a single file that was uploaded only to be run. Its schedules do not start, and
	// it is evicted when other deployments need space.
	Script bool `codec:"x,omitempty"`
	// EnvRevision identifies the environment variables with which its workflows were registered.
	EnvRevision int64 `codec:"~e,omitempty"`
	// FailedAt holds, by code ID, about when a durable run has last failed with that code, in log time.
	FailedAt map[string]int64 `codec:"~~~f,omitempty"`
	// BadVersions lists the versions that rollbacks have passed, in the order of the rollbacks. Digests is for
	// comparing them with the current version, and may be nil or outdated.
	BadVersions []BadVersion `codec:"bv,omitempty"`
	Digests     *CodeDigests `codec:"dg,omitempty"`
	// Adoptions covers the settings of the current version that were once made by hand, oldest first.
	Adoptions []Adoption `codec:"ad,omitempty"`
}

// Active reports whether new runs may need the current version. They do not once other deployments
// have taken over all of its modules. A version with only packages never had any.
func (d *Deployment) Active() bool { return len(d.ServedModules) > 0 || len(d.Current().Modules) == 0 }

// DeployedVersion is one version of a deployment.
type DeployedVersion struct {
	Number int `codec:"n"`
	// Code identifies what nodes unpack and import. Versions with the same content have the same
	// Code.
	Code string `codec:"c"`
	// BlobKey is the key of the bundle, and Size its size in bytes.
	BlobKey string `codec:"b"`
	Size    int64  `codec:"z"`
	// Imports are the modules to import. Modules also includes the modules in which tasks and
	// workflows were found.
	Imports []string `codec:"i"`
	Modules []string `codec:"m"`
	// Environment describes, as JSON, how to build the version's Python environment; nil = use the
	// node's. Files are the blobs that the environment needs.
	Environment []byte         `codec:"e,omitempty"`
	Files       []DeployedFile `codec:"f,omitempty"`
	// At is the log time in milliseconds. By is the name of the caller, or "" if it had none.
	At int64  `codec:"t"`
	By string `codec:"u,omitempty"`
	// From is the older version that this one rolls back to, or 0 for none.
	From int `codec:"r,omitempty"`
	// Repair reports that 'coflux fix' created the version. Only clients read it.
	Repair bool `codec:"~r,omitempty"`
	// Git is nil unless the code was deployed from a Git repository. Only clients read it.
	Git *GitCommit `codec:"~s,omitempty"`
	// Parameters has sorted hashes of the parameters of its workflows, once it has been replaced.
	Parameters []uint32 `codec:"~t,omitempty"`
	// StoresSignatures reports that steps got a Signature when the version was deployed.
	StoresSignatures bool `codec:"~u,omitempty"`
	// SafeDefaults reports that the version is known to have the current defaults. See View.HasOldDefaults.
	SafeDefaults bool `codec:"sd,omitempty"`
	// Settings is nil if the version declares none.
	Settings *ProjectSettings `codec:"ps,omitempty"`
}

// GitCommit is the commit that was checked out when code was deployed. The field names are part of
// the wire format of scheduler requests and must not change.
type GitCommit struct {
	Commit string
	// Dirty reports that the project had uncommitted changes.
	Dirty bool `codec:",omitempty"`
	// Time is when it was committed, in milliseconds, or 0. Only clients read it.
	Time int64 `codec:",omitempty"`
}

// DeployedFile is a blob that an environment needs.
type DeployedFile struct {
	BlobKey string `codec:"b"`
}

// CodeID returns the code ID of a version: the deployment's name followed by a hash of the content.
func CodeID(deployment, bundle string, imports []string, environment []byte) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%q\n%s", bundle, imports, environment))
	return deployment + "@" + hex.EncodeToString(sum[:6])
}

func (*Deployment) table() Table  { return TableDeployments }
func (d *Deployment) key() string { return join(d.Workspace, d.Name) }

// Current returns the version that new runs use.
func (d *Deployment) Current() *DeployedVersion { return &d.Versions[len(d.Versions)-1] }

// Deployment returns the named deployment, or nil if there is none.
func (v *View) Deployment(workspace, name string) *Deployment {
	return getRow[*Deployment](v, TableDeployments, "id", join(workspace, name))
}

// Deployments walks the deployments of a workspace by name.
func (v *View) Deployments(workspace string) iter.Seq[*Deployment] {
	return walk[*Deployment](v, TableDeployments, "id", join(workspace), "")
}

// AllDeployments walks the deployments of all workspaces.
func (v *View) AllDeployments() iter.Seq[*Deployment] {
	return walk[*Deployment](v, TableDeployments, "id", "", "")
}

// DeploymentByModule returns the deployment that provides a module to new runs of a workspace, or
// nil if nodes use their local code.
func (v *View) DeploymentByModule(workspace, module string) *Deployment {
	for d := range v.Deployments(workspace) {
		if slices.Contains(d.ServedModules, module) {
			return d
		}
	}
	return nil
}

// CodeForModule returns the ID of the code with which new runs of a workspace execute a module, or
// "" for the nodes' local code.
func (v *View) CodeForModule(workspace, module string) string {
	if d := v.DeploymentByModule(workspace, module); d != nil {
		return d.Current().Code
	}
	return ""
}

// CodeInUse counts the unfinished executions of a workspace by the deployed code that they need.
func (v *View) CodeInUse(workspace string) map[string]int {
	counts := map[string]int{}
	for e := range v.Unfinished(workspace) {
		if code := DeployedCode(e.Code); code != "" {
			counts[code]++
		}
	}
	return counts
}

// EnvFingerprint returns a string that changes with the variables and secrets of a workspace.
func (v *View) EnvFingerprint(workspace string) string {
	var b strings.Builder
	fmt.Fprint(&b, v.EnvRevision(workspace))
	for w := range v.Lineage(workspace) {
		for s := range v.Secrets(w.ID) {
			fmt.Fprint(&b, " ", s.Name, s.SetAt)
		}
	}
	return b.String()
}
