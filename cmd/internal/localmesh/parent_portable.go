//go:build !linux || portable

package localmesh

import (
	"io"
	"os"
	"os/exec"
	"syscall"
)

// A node inherits the read end of a pipe as parentFD if parentPipeVar is set. Only its parent has the
// write end, which the kernel closes however that process ends.
const (
	parentPipeVar = "COFLUX_PARENT_PIPE"
	parentFD      = 3 // the first of exec.Cmd.ExtraFiles
)

// tieToParent makes the process of cmd die with this one. Call release after it has exited.
func tieToParent(cmd *exec.Cmd) (release func(), err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.ExtraFiles = []*os.File{r}
	cmd.Env = append(cmd.Env, parentPipeVar+"=1")
	return func() { _, _ = r.Close(), w.Close() }, nil
}

// DieWithParent kills this process when its parent exits, if it is a node of a Mesh. Call it before
// starting any other process.
func DieWithParent() {
	if os.Getenv(parentPipeVar) == "" {
		return
	}
	os.Unsetenv(parentPipeVar) // a task may start a node of its own
	syscall.CloseOnExec(parentFD)
	go func() {
		_, _ = io.Copy(io.Discard, os.NewFile(parentFD, "parent"))
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // the supervisor then ends the tasks
	}()
}
