// Package polls runs the trigger polls that the leader requests from an agent. A poll lists files or
// calls a function, and commits what it has found as the arguments of new runs. It stores values
// and redacts secrets as an execution does, but has no lease and uses no slot.
package polls

import (
	"sync"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/hashicorp/go-hclog"
)

// Runner runs the functions of triggers.
type Runner interface {
	Run(job protocol.Job, host protocol.Caller) error
	Kill(executionID string)
}

// Poller runs the polls and probes of one agent. It is safe for concurrent use, and must not be
// copied. It holds no lock while it calls the agent.
type Poller struct {
	Store values.Store
	// Vault returns the keys that encrypt values with secrets.
	Vault func() *vault.Vault
	// Getenv looks up the secrets that the mesh does not have. Nil means os.Getenv.
	Getenv func(name string) string
	Runner Runner
	// Secondary denies the triggers this machine's S3 credentials.
	Secondary bool
	// OnFenced is called when Runner refuses a job with pyexec.ErrFenced.
	OnFenced func()
	// Transfers tracks the uploads and downloads of functions, so that the agent can wait for them.
	Transfers *sync.WaitGroup
	Log       hclog.Logger

	filePolls filePollState
}
