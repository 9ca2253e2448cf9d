package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// git runs Git in a directory. The error has the first line of Git's message.
func git(ctx context.Context, dir, input string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "--literal-pathspecs"}, args...)...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(input)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		line, _, _ := strings.Cut(string(exit.Stderr), "\n")
		err = errors.New(line)
	}
	return strings.TrimSuffix(string(out), "\n"), err
}

// gitFailureWarning says what a deploy from a repository lacks without Git.
func gitFailureWarning(err error) string {
	warning := "no commit is recorded, because Git failed: " + err.Error()
	if runtime.GOOS == "windows" {
		warning += ". Without Git, only the files that start with #! are executable on the nodes"
	}
	return warning
}

// isInRepository reports whether a directory or one of its parents has a .git.
func isInRepository(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, ".git"))
	return err == nil || filepath.Dir(dir) != dir && isInRepository(filepath.Dir(dir))
}

// gitCommit returns the commit that is checked out in the project. It returns nil without a
// repository or a commit, and if the repository ignores the project.
func (p *Project) gitCommit(ctx context.Context) (*client.GitCommit, error) {
	root, err := git(ctx, p.Dir, "", "rev-parse", "--show-toplevel")
	if err != nil {
		if !isInRepository(p.Dir) {
			err = nil
		}
		return nil, err
	}
	commit, _ := git(ctx, p.Dir, "", "rev-parse", "--verify", "--quiet", "HEAD") // it fails without a commit
	if commit == "" {
		return nil, nil
	}
	scope := "."
	if p.singleFile {
		scope = p.Bundle.Files[0]
	}
	if visible, err := git(ctx, p.Dir, "", "ls-files", "--cached", "--others", "--exclude-standard", "--", scope); err != nil || visible == "" {
		return nil, err
	}
	seconds, err := git(ctx, p.Dir, "", "show", "--no-patch", "--no-show-signature", "--format=%ct", commit)
	if err != nil {
		return nil, err
	}
	time, _ := strconv.ParseInt(seconds, 10, 64) // 0 means unknown
	status, err := git(ctx, p.Dir, "", "status", "--porcelain", "--untracked-files=no", "--ignore-submodules=untracked", "--", scope)
	dirty := status != ""
	if err == nil && !dirty {
		dirty, err = p.differsFromCommit(ctx, root, scope)
	}
	if err != nil {
		return nil, err
	}
	return &client.GitCommit{Commit: commit, Dirty: dirty, Time: time * 1000}, nil
}

// differsFromCommit compares the content of each deployed file with HEAD. Git's status misses the
// targets of links, ignored files, and files that it has been told to assume unchanged.
func (p *Project) differsFromCommit(ctx context.Context, root, scope string) (bool, error) {
	root, rootErr := filepath.EvalSymlinks(root)
	dir, dirErr := filepath.EvalSymlinks(p.Dir)
	tree, err := git(ctx, root, "", "ls-tree", "-r", "-z", "HEAD")
	if err := cmp.Or(rootErr, dirErr, err); err != nil {
		return false, err
	}
	inScope := func(file string) bool {
		relative, err := filepath.Rel(filepath.Join(dir, scope), file)
		return err == nil && filepath.IsLocal(relative)
	}
	committed, submodules := map[string]string{}, map[string]bool{} // by path
	for entry := range strings.SplitSeq(tree, "\x00") {
		info, name, _ := strings.Cut(entry, "\t")
		if fields := strings.Fields(info); len(fields) == 3 {
			committed[name], submodules[name] = fields[2], fields[1] == "commit"
			if file := filepath.Join(root, name); inScope(file) {
				if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) { // a sparse checkout
					return true, nil
				}
			}
		}
	}
	var paths, want []string
	for _, file := range p.Bundle.Files {
		target, err := filepath.EvalSymlinks(filepath.Join(dir, file))
		if err != nil {
			return false, err
		}
		relative, _ := filepath.Rel(root, target) // on error, it is not among the committed files
		name := filepath.ToSlash(relative)
		if info, err := os.Stat(target); err == nil && info.IsDir() || inScope(target) && isUnder(name, submodules) {
			continue // the status covers links and submodules
		}
		if committed[name] == "" {
			return true, nil
		}
		paths, want = append(paths, quoteForGit(name)), append(want, committed[name])
	}
	got, err := git(ctx, root, strings.Join(paths, "\n"), "hash-object", "--stdin-paths")
	return got != strings.Join(want, "\n"), err
}

func isUnder(name string, dirs map[string]bool) bool {
	return name != "." && (dirs[name] || isUnder(path.Dir(name), dirs))
}

func quoteForGit(name string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(name) + `"`
}

// describeNewerCommit returns why the commit of the current version is newer than head, or may be. It
// returns "" if it is not. A shallow clone lacks the history, so it may have only the times.
func (p *Project) describeNewerCommit(ctx context.Context, head *client.GitCommit, current client.DeploymentVersion) string {
	if head == nil || current.Git == nil || current.Git.Commit == head.Commit {
		return ""
	}
	isAncestor := func(older, newer string) bool {
		_, err := git(ctx, p.Dir, "", "merge-base", "--is-ancestor", "--end-of-options", older, newer)
		return err == nil
	}
	header, _ := git(ctx, p.Dir, "", "cat-file", "commit", head.Commit) // even a shallow clone has the IDs of the parents
	header, _, _ = strings.Cut(header, "\n\n")
	text := fmt.Sprintf("version %d of %s is from commit %.7s, which %%s your %.7s", current.Version, p.Name, current.Git.Commit, head.Commit)
	switch theirs := current.Git; {
	case strings.Contains(header, "\nparent "+theirs.Commit) || isAncestor(theirs.Commit, head.Commit):
		return ""
	case isAncestor(head.Commit, theirs.Commit) || theirs.Time > head.Time:
		return fmt.Sprintf(text, "is newer than")
	case head.Time > cmp.Or(theirs.Time, current.CreatedAt):
		return ""
	}
	return fmt.Sprintf(text, "may be newer than") + ": fetch more history to compare them"
}
