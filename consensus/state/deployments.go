package state

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Deployment is code that the mesh itself carries to the nodes of a workspace, in versions.
type Deployment struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Serves are the modules that new runs take from the current version.
	Serves []string `codec:"s,omitempty"`
	// Versions that are kept, the oldest first. The last one is the current one.
	Versions []DeployedVersion `codec:"v"`
	// Script marks a single file that was sent only to be run: its schedules do not start, and it is removed when other deployments need room.
	Script bool `codec:"x,omitempty"`
}

// DeployedVersion is one version of a deployment.
type DeployedVersion struct {
	Number int `codec:"n"`
	// Code names what nodes unpack and import: versions with the same content have the same.
	Code string `codec:"c"`
	// BlobKey is that of the bundle, Size its bytes.
	BlobKey string `codec:"b"`
	Size    int64  `codec:"z"`
	// Imports are the modules to import, Modules those in which tasks and workflows were found, too.
	Imports []string `codec:"i"`
	Modules []string `codec:"m"`
	// Environment says how its Python environment is made, as JSON; nil = it uses that of the node. Files are the blobs that this needs.
	Environment []byte         `codec:"e,omitempty"`
	Files       []DeployedFile `codec:"f,omitempty"`
	// At is log time, milliseconds, By the name of the caller, "" if it had none.
	At int64  `codec:"t"`
	By string `codec:"u,omitempty"`
	// From is the older version to which this one goes back, 0 for none.
	From int `codec:"r,omitempty"`
	// Repair says that 'coflux fix' has made it. Only clients read this.
	Repair bool `codec:"~r,omitempty"`
}

// DeployedFile is a blob that an environment needs.
type DeployedFile struct {
	BlobKey string `codec:"b"`
}

// CodeOf names the code of a version by its content, after its deployment.
func CodeOf(deployment, bundle string, imports []string, environment []byte) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%q\n%s", bundle, imports, environment))
	return deployment + "@" + hex.EncodeToString(sum[:6])
}

func (*Deployment) table() Table  { return TableDeployments }
func (d *Deployment) key() string { return join(d.Workspace, d.Name) }

// Current is the version that new runs use.
func (d *Deployment) Current() *DeployedVersion { return &d.Versions[len(d.Versions)-1] }

// Version gives one by its number, nil if it is not kept.
func (d *Deployment) Version(number int) *DeployedVersion {
	i := slices.IndexFunc(d.Versions, func(v DeployedVersion) bool { return v.Number == number })
	if i < 0 {
		return nil
	}
	return &d.Versions[i]
}

// Deployment reads one, nil when there is none.
func (v *View) Deployment(workspace, name string) *Deployment {
	return one[*Deployment](v, TableDeployments, "id", join(workspace, name))
}

// Deployments walks those of a workspace, by name.
func (v *View) Deployments(workspace string) iter.Seq[*Deployment] {
	return walk[*Deployment](v, TableDeployments, "id", join(workspace), "")
}

// AllDeployments walks those of all workspaces.
func (v *View) AllDeployments() iter.Seq[*Deployment] {
	return walk[*Deployment](v, TableDeployments, "id", "", "")
}

// DeploymentOf is the one from which new runs of a workspace take a module, nil if nodes have it by themselves.
func (v *View) DeploymentOf(workspace, module string) *Deployment {
	for d := range v.Deployments(workspace) {
		if slices.Contains(d.Serves, module) {
			return d
		}
	}
	return nil
}

// CodeFor names the code with which new runs of a workspace execute a module, "" for what nodes have by themselves.
func (v *View) CodeFor(workspace, module string) string {
	if d := v.DeploymentOf(workspace, module); d != nil {
		return d.Current().Code
	}
	return ""
}

// DeployedAs is the newest version with some code, nil if there is none, and its deployment.
func (v *View) DeployedAs(workspace, code string) (*Deployment, *DeployedVersion) {
	name, _, _ := strings.Cut(code, "@")
	if d := v.Deployment(workspace, name); code != "" && d != nil {
		for i := range slices.Backward(d.Versions) {
			if d.Versions[i].Code == code {
				return d, &d.Versions[i]
			}
		}
	}
	return nil, nil
}

// CodeInUse gives the code that unfinished executions of a workspace need.
func (v *View) CodeInUse(workspace string) map[string]int {
	uses := map[string]int{}
	for e := range v.Unfinished(workspace) {
		if e.Code != "" {
			uses[e.Code]++
		}
	}
	return uses
}
