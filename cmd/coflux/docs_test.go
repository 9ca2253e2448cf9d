package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/text"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/machines"
	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/pool"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// snippet is a code block or inline code in the documentation.
type snippet struct {
	location   string // file:line
	inline     bool   // inline code
	language   string
	annotation string // the text after the language tag
	code       string
}

// snippets returns the snippets in README.md, the user documentation and the examples' READMEs.
func snippets(t *testing.T) (all []snippet) {
	t.Helper()
	files, err := filepath.Glob("../../node/docs/*.md")
	if err != nil || len(files) == 0 {
		t.Fatal("no documentation files found: ", err)
	}
	readmes, err := filepath.Glob("../../examples/*/README.md")
	if err != nil || len(readmes) == 0 {
		t.Fatal("no examples found: ", err)
	}
	for _, file := range slices.Concat(files, readmes, []string{"../../README.md"}) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		add := func(offset int, inline bool, language, annotation, code string) {
			line := 1 + strings.Count(string(source[:offset]), "\n")
			all = append(all, snippet{fmt.Sprintf("%s:%d", strings.TrimPrefix(file, "../../"), line), inline, language, annotation, code})
		}
		_ = ast.Walk(goldmark.DefaultParser().Parse(text.NewReader(source)), func(n ast.Node, entering bool) (ast.WalkStatus, error) {
			switch n := n.(type) {
			case *ast.FencedCodeBlock:
				if entering && n.Lines().Len() > 0 {
					language, annotation := "", ""
					if n.Info != nil {
						language, annotation, _ = strings.Cut(string(n.Info.Value(source)), " ")
					}
					add(n.Lines().At(0).Start, false, language, annotation, string(n.Lines().Value(source)))
				}
			case *ast.CodeSpan:
				if first, ok := n.FirstChild().(*ast.Text); ok && entering {
					last := n.LastChild().(*ast.Text)
					add(first.Segment.Start, true, "", "", string(source[first.Segment.Start:last.Segment.Stop]))
				}
			}
			return ast.WalkContinue, nil
		})
	}
	return all
}

// Every command in the documentation exists, and accepts the flags and the number of arguments
// shown there.
func TestCommandsInDocs(t *testing.T) {
	t.Parallel()
	found := 0
	valid := map[string]bool{} // most commands appear many times
	for _, s := range snippets(t) {
		code := s.code
		switch s.language {
		case "", "sh", "console", "crontab":
		case "toml":
			code = settingsCommand(t, s)
		default:
			continue
		}
		if s.inline { // "[--to DIR]" is optional
			code = strings.NewReplacer("[", "", "]", "").Replace(code)
		}
		for _, args := range commandsIn(code) {
			found++
			key := fmt.Sprintf("%t %q", s.inline, args)
			if valid[key] {
				continue
			}
			err := checkCommand(args, s.inline)
			valid[key] = err == nil
			if err != nil {
				t.Errorf("%s: %q: %v", s.location, strings.Join(args, " "), err)
			}
		}
	}
	if found < 40 {
		t.Errorf("only %d commands were found", found)
	}
	for _, invalid := range []string{"coflux sumbit a/b", "coflux runs list --wrong", "coflux runs inspect", "coflux-node --wrong", "coflux-node recover --wrong"} {
		if checkCommand(commandsIn(invalid)[0], false) == nil {
			t.Errorf("invalid command %q was accepted", invalid)
		}
	}
}

// settingsCommand converts a node's settings to a command line with the equivalent flags.
func settingsCommand(t *testing.T, s snippet) string {
	t.Helper()
	settings := map[string]any{}
	if err := toml.Unmarshal([]byte(s.code), &settings); err != nil {
		t.Errorf("%s: %v", s.location, err)
	}
	if settings["tool"] != nil { // a pyproject.toml, whose settings are checked when it is read
		dir := t.TempDir()
		err := os.WriteFile(filepath.Join(dir, "pyproject.toml"), []byte(s.code), 0o600)
		if err == nil {
			_, err = deploy.ReadSettings(dir)
		}
		if err != nil {
			t.Errorf("%s: %v", s.location, err)
		}
		return ""
	}
	if settings["driver"] != nil {
		checkPoolFile(t, s)
		return ""
	}
	command := "coflux-node"
	for name, value := range settings {
		if list, ok := value.([]any); ok {
			value = list[0]
		}
		command += fmt.Sprintf(" '--%s=%v'", name, value)
	}
	return command
}

// checkPoolFile loads a pool file next to the examples' templates.
func checkPoolFile(t *testing.T, s snippet) {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.toml")
	err := errors.Join(os.CopyFS(dir, os.DirFS("../../examples/pools")), os.Symlink("slurm.sbatch", filepath.Join(dir, "gpu.sbatch")),
		os.WriteFile(path, []byte(s.code), 0o600))
	if err == nil {
		_, err = pool.Load(path, machines.CheckWorkerArgs)
	}
	if err != nil {
		t.Errorf("%s: %v", s.location, err)
	}
}

// commandPrefix matches what precedes a command: a shell prompt or cron time fields, and the user.
var commandPrefix = regexp.MustCompile(`(?m)^((\$|[\d*/,-]+( [\d*/,-]+){4}) +)?(sudo( -u \w+)? )?`)

// commandsIn returns the invocations of our programs in shell code. Text that is not valid shell
// syntax, such as command output, yields none.
func commandsIn(code string) (all [][]string) {
	if !strings.Contains(code, "coflux") {
		return nil // much faster than parsing it
	}
	expandConfig := &expand.Config{CmdSubst: func(w io.Writer, _ *syntax.CmdSubst) error { _, err := io.WriteString(w, "x"); return err }}
	for line := range strings.Lines(strings.ReplaceAll(commandPrefix.ReplaceAllString(code, ""), "\\\n", " ")) {
		file, err := syntax.NewParser().Parse(strings.NewReader(line), "")
		if err != nil {
			continue
		}
		syntax.Walk(file, func(n syntax.Node) bool {
			call, ok := n.(*syntax.CallExpr)
			if !ok {
				return true
			}
			var args []string
			for _, word := range call.Args {
				arg, err := expand.Literal(expandConfig, word)
				if err != nil {
					return true
				}
				args = append(args, arg)
			}
			if len(args) > 1 && (args[0] == "coflux" || args[0] == "coflux-node") {
				all = append(all, args)
			}
			return true
		})
	}
	return all
}

// checkCommand returns an error if a command is invalid. A command that is only mentioned in a
// sentence needs no arguments.
func checkCommand(args []string, inline bool) error {
	if args[0] == "coflux-node" {
		var stderr strings.Builder
		if daemon.Main(args[0], append(args[1:], "--help"), func(string) (string, bool) { return "", false }, io.Discard, &stderr) != 0 {
			return errors.New(strings.TrimSpace(stderr.String()))
		}
		return nil
	}
	words, rest, err := commandWords(args[1:])
	if err != nil || len(words) == 0 || len(words) == 1 && isGroup(words[0]) {
		return err
	}
	c := findCommand(words, &rest)
	if c == nil {
		return errors.New("unknown command")
	}
	flags := cli.NewFlagSet(c.Name)
	c.Options().AddFlags(flags)
	flags.AddFlagSet((&cli.GlobalOptions{}).Flags())
	if err := flags.Parse(rest); err != nil || c.RawArgs {
		return err
	}
	if inline && flags.NArg() == 0 {
		return nil
	}
	return c.CheckArgs(flags.NArg())
}

// example is a module with a workflow, and the expected result of calling it. A Python block in a
// doc page is an example if it is a complete module. Its annotation specifies the call and the
// expected result, with values in JSON:
//
//	```python shop.ship(7, "Joe") == "shipped", answering true
type example struct {
	location, code   string
	module, workflow string
	arguments        []string
	want             any
	answer           json.RawMessage // the response to every prompt
}

var annotationPattern = regexp.MustCompile(`^(\w+)\.(\w+)\((.*?)\) == (.+?)(?:, answering (.+))?$`)

func examples(t *testing.T) (all []example, fragments []snippet) {
	t.Helper()
	for _, s := range snippets(t) {
		if s.language != "python" {
			continue
		}
		parts := annotationPattern.FindStringSubmatch(s.annotation)
		if s.annotation == "" {
			fragments = append(fragments, s)
			continue
		}
		if parts == nil {
			t.Errorf("%s: cannot parse annotation %q", s.location, s.annotation)
			continue
		}
		e := example{location: s.location, code: s.code, module: parts[1], workflow: parts[2], answer: json.RawMessage(parts[5])}
		var arguments []json.RawMessage
		if err := errors.Join(json.Unmarshal([]byte("["+parts[3]+"]"), &arguments), json.Unmarshal([]byte(parts[4]), &e.want)); err != nil {
			t.Errorf("%s: annotation %q is not valid JSON: %v", s.location, s.annotation, err)
		}
		for _, a := range arguments {
			e.arguments = append(e.arguments, string(a))
		}
		if slices.ContainsFunc(all, func(other example) bool { return other.module == e.module }) {
			t.Errorf("%s: another example is already named %s", s.location, e.module)
		}
		all = append(all, e)
	}
	return all, fragments
}

// checkPython checks that module fragments are valid Python and import only names that the package
// exports.
const checkPython = `
import ast, json, sys, coflux
for location, code in json.load(sys.stdin):
    try:
        tree = ast.parse(code)
    except SyntaxError as exc:
        print(f"{location}: {exc}")
        continue
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.module == "coflux":
            for name in node.names:
                if name.name not in coflux.__all__:
                    print(f"{location}: coflux does not export {name.name}")
`

func TestPythonInDocs(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	_, fragments := examples(t)
	blocks := [][2]string{}
	for _, s := range fragments {
		blocks = append(blocks, [2]string{s.location, s.code})
	}
	check := func(blocks [][2]string) string {
		input, err := json.Marshal(blocks)
		if err != nil {
			t.Fatal(err)
		}
		python := exec.CommandContext(t.Context(), "python3", "-c", checkPython)
		python.Env = append(os.Environ(), "PYTHONPATH=../../pyexec/sdk", "PYTHONDONTWRITEBYTECODE=1")
		python.Stdin, python.Stderr = strings.NewReader(string(input)), os.Stderr
		out, err := python.Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	if problems := check(blocks); problems != "" {
		t.Error(problems)
	}
	if got := check([][2]string{{"a", "if:"}, {"b", "from coflux import nothing"}}); strings.Count(got, "\n") != 2 {
		t.Errorf("invalid code was accepted: %q", got)
	}
}
