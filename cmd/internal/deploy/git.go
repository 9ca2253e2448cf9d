package deploy

import (
	"context"
	"os/exec"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// gitCommit returns the commit that is checked out in the project. It returns nil without Git, a
// repository or a commit, and if the repository ignores the project.
func (p *Project) gitCommit(ctx context.Context) *client.GitCommit {
	failed := false
	git := func(args ...string) string {
		cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks"}, args...)...)
		cmd.Dir = p.Dir
		out, err := cmd.Output()
		failed = failed || err != nil
		return string(out)
	}
	commit := strings.TrimSpace(git("rev-parse", "--verify", "--quiet", "HEAD"))
	if failed {
		return nil
	}
	scope := "."
	if p.singleFile {
		scope = p.Bundle.Files[0]
	}
	untracked := git("ls-files", "-z", "--others", "--exclude-standard", "--", scope)
	if untracked == "" && git("ls-files", "--", scope) == "" {
		return nil
	}
	// An untracked file counts only if it is deployed, unlike __pycache__. A name that ends with a
	// slash is another clone.
	dirty := git("status", "--porcelain", "--untracked-files=no", "--", scope) != "" ||
		slices.ContainsFunc(strings.Split(untracked, "\x00"), func(name string) bool {
			return slices.ContainsFunc(p.Bundle.Files, func(file string) bool {
				return file == name || strings.HasSuffix(name, "/") && strings.HasPrefix(file, name)
			})
		})
	if failed {
		return nil
	}
	return &client.GitCommit{Commit: commit, Dirty: dirty}
}
