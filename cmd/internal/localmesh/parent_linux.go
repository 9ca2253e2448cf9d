//go:build !portable

package localmesh

import (
	"os/exec"
	"syscall"
)

// tieToParent makes the process of cmd die with this one. Call release after it has exited.
func tieToParent(cmd *exec.Cmd) (release func(), err error) {
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	return func() {}, nil
}

// DieWithParent does nothing, because the kernel kills the nodes of a mesh.
func DieWithParent() {}
