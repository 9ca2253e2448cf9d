package state

import "iter"

// Secret is a value that executions of a workspace, and of those based on it, get as an environment variable if their tasks ask
// for it.
type Secret struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Sealed is the encrypted value. The key is in neither the state nor its backups (node/secret/vault).
	Sealed []byte `codec:"v"`
	// SetAt is log time, milliseconds, SetBy the name of the caller, "" if it had none.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
}

func (*Secret) table() Table  { return TableSecrets }
func (s *Secret) key() string { return join(s.Workspace, s.Name) }

// Secret reads a secret that was set in the workspace itself, nil when there is none.
func (v *View) Secret(workspace, name string) *Secret {
	return one[*Secret](v, TableSecrets, "id", join(workspace, name))
}

// Secrets walks those that were set in the workspace itself, by name.
func (v *View) Secrets(workspace string) iter.Seq[*Secret] {
	return walk[*Secret](v, TableSecrets, "id", join(workspace), "")
}

// AllSecrets walks the secrets of all workspaces.
func (v *View) AllSecrets() iter.Seq[*Secret] { return walk[*Secret](v, TableSecrets, "id", "", "") }

// InheritedSecret gives the secret as the workspace has it: its own, or that of the nearest workspace that it inherits from.
func (v *View) InheritedSecret(workspace, name string) *Secret {
	for w := range v.Lineage(workspace) {
		if s := v.Secret(w.ID, name); s != nil {
			return s
		}
	}
	return nil
}
