package state

import "iter"

// Secret is a value that executions in a workspace, and in workspaces based on it, receive as an
// environment variable if their tasks request it.
type Secret struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Sealed is the encrypted value. The key is in neither the state nor its backups
	// (node/secret/vault).
	Sealed []byte `codec:"v"`
	// SetAt is the log time in milliseconds. SetBy is the name of the caller, or "" if the caller
	// was anonymous.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
}

func (*Secret) table() Table  { return TableSecrets }
func (s *Secret) key() string { return join(s.Workspace, s.Name) }

// Secret returns a secret that was set in the workspace itself, or nil if there is none.
func (v *View) Secret(workspace, name string) *Secret {
	return getRow[*Secret](v, TableSecrets, "id", join(workspace, name))
}

// Secrets walks the secrets that were set in the workspace itself, by name.
func (v *View) Secrets(workspace string) iter.Seq[*Secret] {
	return walk[*Secret](v, TableSecrets, "id", join(workspace), "")
}

// AllSecrets walks the secrets of all workspaces.
func (v *View) AllSecrets() iter.Seq[*Secret] { return walk[*Secret](v, TableSecrets, "id", "", "") }

// InheritedSecret returns the workspace's own secret with the given name, or else the secret of the
// nearest workspace that it inherits from.
func (v *View) InheritedSecret(workspace, name string) *Secret {
	for w := range v.Lineage(workspace) {
		if s := v.Secret(w.ID, name); s != nil {
			return s
		}
	}
	return nil
}
