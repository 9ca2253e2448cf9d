package main

import (
	"bytes"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

func TestCompletion(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	for line, want := range map[string]string{
		"ru":                          "run runs",
		"runs re":                     "result rerun repair",
		"nodes ":                      "inspect drain back remove lost lease list",
		"help runs can":               "cancel",
		"completion ":                 "bash zsh fish",
		"--host x:1 runs c":           "cancel check",
		"submit --re":                 "--result --refresh --refresh-task --retries --requires --retry-key",
		"runs list -":                 "--status --workflow --search --label --since --until --failure --limit --before --config --host --workspace --output --project --retry-key --help --version",
		"queue ":                      "--no-watch --totals --config --host --workspace --output --project --retry-key --help --version",
		"submit ex":                   "example1.repo/my_workflow",
		"submit --no-wait -o json ex": "example1.repo/my_workflow",
		"submit -- ex":                "example1.repo/my_workflow",
		"submit --arg --no-wait ex":   "example1.repo/my_workflow",
		"submit example1.repo/my_workflow --arg ":  "name= n=",
		"submit example1.repo/my_workflow --arg=n": "--arg=name= --arg=n=",
		"submit --arg ":                  "",
		"workflow.run ex":                "example1.repo",
		"workflow.run example1.repo m":   "my_workflow",
		"manifests archive ":             "example1.repo",
		"runs inspect Rg":                "Rgood",
		"runs rerun Rg":                  "Rgood",
		"runs rerun Rgood:":              "Rgood:1 Rgood:2",
		"logs Rgood ":                    "Rgood:1 Rgood:2",
		"logs --level w":                 "warning",
		"logs --level=w":                 "--level=warning",
		"inputs respond ":                "Rask/i1 Rwait/i2",
		"inputs list --run=Rg":           "--run=Rgood",
		"schedules pause ni":             "nightly",
		"schedules create ":              "",
		"secrets delete ":                "API_KEY DB_URL",
		"nodes remove ":                  "alpha beta",
		"--host ":                        "127.0.0.1:7777 127.0.0.1:8777",
		"runs list -w st":                "staging",
		"workspaces create x --base=sta": "--base=staging",
		"submit a/b ":                    "--arg --no-wait --result --idempotency-key --delay --at --priority --label --refresh --refresh-task --retries --requires --no-requires --memo --no-memo --config --host --workspace --output --project --retry-key --help --version",
		"runs inspect Rgood ":            "--wait --no-wait --config --host --workspace --output --project --retry-key --help --version",
		"--config ":                      ":files",
		"backup inspect b":               ":files",
		"-o ":                            "json",
		"blobs get x -o ":                ":files",
		"nonsense ":                      "",
		"runs list --limit ":             "",
	} {
		a, _, _ := clitest.TerminalApp(n, 24)
		var got []string
		for _, candidate := range complete(t.Context(), a, strings.Split(line, " ")) {
			got = append(got, candidate.text)
		}
		if diff := cmp.Diff(want, strings.Join(got, " ")); diff != "" {
			t.Errorf("%q: %s", line, diff)
		}
	}
}

// An unresponsive node does not block the shell.
func TestCompletionWithUnresponsiveNode(t *testing.T) {
	t.Parallel()
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, stdout, stderr := clitest.TerminalApp(n, 24)
	startTime := time.Now()
	if code := execute(t.Context(), a, []string{"__complete", "--host", unresponsive.Addr().String(), "runs", "inspect", ""}); code != 0 || stdout.Len()+stderr.Len() > 0 {
		t.Errorf("status %d: %s%s", code, stdout, stderr)
	}
	if elapsed := time.Since(startTime); elapsed > 10*time.Second { // other commands have longer timeouts; a busy machine adds a few seconds
		t.Errorf("completion took %s", elapsed)
	}
}

// Names from the mesh that a shell could execute are not offered as completions.
func TestCompletionRejectsShellCode(t *testing.T) {
	t.Parallel()
	for text, wantSpecial := range map[string]bool{"$(reboot)": true, "a;b": true, "a b": true, "`x`": true, "--run=Rä/i1:2": false} {
		if strings.ContainsFunc(text, isShellSpecial) != wantSpecial {
			t.Errorf("%q: contains special characters = %t", text, !wantSpecial)
		}
	}
}

// fakeCofluxScript replaces the CLI in tests of the completion scripts. It prints fixed completions
// for specific arguments.
const fakeCofluxScript = `#!/bin/sh
shift
for word; do printf '[%s]' "$word"; done >> calls
case "$*" in
'runs insp') printf 'inspect\tShow a run\n' ;;
'runs re') printf 'result\tShow the result\nrerun\tRun a step once more\n' ;;
'runs rerun Rg') printf 'Rgood:\tshop/ship: done\n' ;;
'runs rerun Rgood:') printf 'Rgood:1\tshop/ship\nRgood:2\t\n' ;;
'runs rerun Rgood:2') printf 'Rgood:2\tshop/ship\n' ;;
'logs --level=w') printf -- '--level=warning\t\n' ;;
*' --no-w') printf -- '--no-wait\treturn\n' ;;
'backup inspect '*) printf ':files\t\n' ;;
esac
`

// shells holds, for each shell, a script that requests completions and its expected output.
var shells = map[string]struct{ script, want string }{
	"bash": {`source ./script
try() { # like readline, with the words split at COMP_WORDBREAKS
    COMP_LINE=$1 COMP_POINT=${#1} COMP_TYPE=9 COMPREPLY=()
    shift
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
    _coflux 2>/dev/null
    printf '[%s]' "${COMPREPLY[@]}"
    echo
}
try 'coflux runs insp' coflux runs insp
try 'coflux runs re' coflux runs re
try 'coflux runs rerun Rgood:' coflux runs rerun Rgood :
try 'coflux runs rerun Rgood:2' coflux runs rerun Rgood : 2
try 'coflux logs --level=w' coflux logs --level = w
try "coflux submit 'a b' --no-w" coflux submit "'a b'" --no-w
try 'coflux queue ' coflux queue ''
`, `[inspect]
[result  (Show the result)][rerun   (Run a step once more)]
[1  (shop/ship)][2]
[2]
[warning]
[--no-wait]
[]
[runs][insp][runs][re][runs][rerun][Rgood:][runs][rerun][Rgood:2][logs][--level=w][submit]['a b'][--no-w][queue][]`},
	"zsh": {`compdef() { }
_files() { print files }
_describe() { local -a all; all=("${(@P)3}"); print -r -- "${(j:|:)all}" ${@[4,-1]} }
source ./script
try() { words=("$@") CURRENT=$#; _coflux || print nothing }
try coflux runs re
try coflux runs rerun Rg
try coflux submit "'a b'" --no-w
try coflux backup inspect ''
try coflux queue ''
`, `result:Show the result|rerun:Run a step once more
Rgood\::shop/ship: done -S
--no-wait:return
files
nothing
[runs][re][runs][rerun][Rg][submit][a b][--no-w][backup][inspect][][queue][]`},
	"fish": {`source ./script
complete -C 'coflux runs re'
complete -C 'coflux runs rerun Rgood:2'
complete -C 'coflux logs --level=w'
complete -C 'coflux backup inspect ./scr'
complete -C 'coflux queue '
`, `result	Show the result
rerun	Run a step once more
Rgood:2	shop/ship
--level=warning
./script
[runs][re][runs][rerun][Rgood:2][logs][--level=w][backup][inspect][./scr][queue][]`},
}

// The completion scripts forward the words unchanged and offer the completions that the CLI
// returns.
func TestCompletionScripts(t *testing.T) {
	t.Parallel()
	for shell, c := range shells {
		t.Run(shell, func(t *testing.T) {
			program, err := exec.LookPath(shell)
			if err != nil {
				t.Skip(err)
			}
			dir := t.TempDir()
			script, err := completionScripts.ReadFile("completion/" + shell)
			if err != nil {
				t.Fatal(err)
			}
			syscall.ForkLock.RLock() // a concurrent fork would keep the file open, which prevents executing it
			err = errors.Join(os.WriteFile(filepath.Join(dir, "script"), script, 0o600), os.WriteFile(filepath.Join(dir, "coflux"), []byte(fakeCofluxScript), 0o700))
			syscall.ForkLock.RUnlock()
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(program, "-c", c.script+"cat calls")
			cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir}
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			out, err := cmd.Output()
			if diff := cmp.Diff(c.want, string(out)); diff != "" || err != nil {
				t.Errorf("%v %s\n%s", err, &stderr, diff)
			}
		})
	}
}
