//go:build e2e

package compat

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// scenario runs steps against one build and collects their outcomes. In a step, {name} is a
// placeholder for the ID with that name, and the transcript shows the name instead of the ID.
type scenario struct {
	*e2e.Mesh
	programs  programs
	node      *e2e.Node
	ids       map[string]string // by name
	steps     []*step
	gateCount int
}

// step is the outcome of a command or a request.
type step struct {
	name           string
	status         int // exit status or HTTP status
	stdout, stderr string
	header         http.Header
	properties     contract.Properties // in addition to the status and the JSON document
	exact          bool                // every value of the document is stable
}

// startScenario starts one node of a build, serving ../testdata/contract/served.
func startScenario(t *testing.T, p programs) *scenario {
	t.Helper()
	s := &scenario{Mesh: e2e.NewMesh(t), programs: p, ids: map[string]string{}}
	s.must(os.CopyFS(s.Dir, os.DirFS(e2e.Testdata("contract"))))
	s.Code, s.Program = filepath.Join(s.Dir, "served"), p.node()
	s.Env = []string{"COFLUX_MESH_SECRET=" + strings.Repeat("5e", 32)}
	s.node = s.Add("--repo", "shop", "--concurrency", "8")
	s.pollUntil("GET /readyz", "")
	s.ids["workspace"] = s.pollUntil("GET /topics/workspaces", `^\{"(\w+)"`)
	s.ids["session"] = s.pollUntil("GET /topics/workspaces/{workspace}/sessions", `^\{"([^"]+)".*"order"`)
	s.ids["node"] = s.pollUntil("GET /api/nodes", `"leader":"([^"]+)"`)
	s.pollUntil("GET /topics/workspaces/{workspace}/manifests", `"order"`)
	return s
}

func (s *scenario) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// expand replaces the names in text with their IDs.
func (s *scenario) expand(text string) string {
	for name, id := range s.ids {
		text = strings.ReplaceAll(text, "{"+name+"}", id)
	}
	return text
}

// record adds a step to the transcript. Duplicate names are numbered.
func (s *scenario) record(name string, st *step) *step {
	st.name = name
	for n, i := 2, 0; i < len(s.steps); i++ {
		if s.steps[i].name == st.name {
			st.name, n = fmt.Sprintf("%s #%d", name, n), n+1
		}
	}
	s.steps = append(s.steps, st)
	return st
}

// shellWord matches a word of a command line, which may be in single quotes.
var shellWord = regexp.MustCompile(`'([^']*)'|(\S+)`)

// execute runs a command line of coflux, coflux-node or python3 against host, without recording it.
func (s *scenario) execute(line, host string) *step {
	s.T.Helper()
	var argv []string
	for _, m := range shellWord.FindAllStringSubmatch(s.expand(line), -1) {
		argv = append(argv, m[1]+m[2])
	}
	var env []string
	for strings.Contains(argv[0], "=") {
		env, argv = append(env, argv[0]), argv[1:]
	}
	if argv[0] != "python3" {
		argv[0] = filepath.Join(s.programs.bin, argv[0])
	}
	ctx, cancel := context.WithTimeout(s.T.Context(), 2*e2e.WaitTimeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = s.Dir, &stdout, &stderr, time.Second
	cmd.Env = append(e2e.Environment(), "COFLUX_HOST="+host, "XDG_CONFIG_HOME="+s.Dir, "TZ=UTC", "PYTHONDONTWRITEBYTECODE=1",
		"PYTHONPATH="+s.programs.sdk()+string(filepath.ListSeparator)+s.Code)
	cmd.Env = append(cmd.Env, env...)
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		s.T.Fatalf("%s: %v\n%s", line, err, &stderr)
	}
	return &step{status: cmd.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String(), properties: contract.Properties{}}
}

// run records the exit status of each command, and its JSON document if it has -o json.
func (s *scenario) run(lines ...string) (last *step) {
	s.T.Helper()
	for _, line := range lines {
		last = s.record(line, s.execute(line, s.node.Host()))
	}
	return last
}

// recordStdout records the exit status and the exact stdout of each command. It is for output that
// scripts parse, not for human-readable messages, which may be reworded.
func (s *scenario) recordStdout(lines ...string) {
	s.T.Helper()
	for _, line := range lines {
		st := s.run(line)
		st.properties["stdout"] = strconv.Quote(st.stdout)
	}
}

// recordColumns records the exit status of a command, and the header of the table that it prints.
func (s *scenario) recordColumns(line string) {
	s.T.Helper()
	st := s.run(line)
	header, _, _ := strings.Cut(st.stdout, "\n")
	st.properties["columns"] = regexp.MustCompile(` {2,}`).ReplaceAllString(strings.TrimSpace(header), ", ")
}

// recordValues records the exit status of a command, and the JSON that it prints, including all
// values.
func (s *scenario) recordValues(line string) {
	s.T.Helper()
	s.run(line).exact = true
}

// send makes a request such as "GET /api/nodes" without recording it. The status is 0 if the node
// does not respond.
func (s *scenario) send(line, body string, header ...string) *step {
	s.T.Helper()
	method, target, _ := strings.Cut(s.expand(line), " ")
	return roundTrip(s.node, method, target, s.expand(body), header...)
}

// roundTrip sends a request with a JSON body to a node. Headers are given as name/value pairs.
func roundTrip(n *e2e.Node, method, target, body string, header ...string) *step {
	n.Mesh.T.Helper()
	ctx, cancel := context.WithTimeout(n.Mesh.T.Context(), 2*e2e.WaitTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+n.Host()+target, strings.NewReader(body))
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	res, err := n.Mesh.Transport.RoundTrip(r)
	if err != nil {
		return &step{stderr: err.Error()}
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return &step{status: res.StatusCode, stdout: string(text), header: res.Header, properties: contract.Properties{}}
}

// request records the status and the JSON reply of each request, written as "METHOD PATH [BODY]".
func (s *scenario) request(lines ...string) (last *step) {
	s.T.Helper()
	for _, line := range lines {
		words := append(strings.SplitN(line, " ", 3), "")
		last = s.record(line, s.send(words[0]+" "+words[1], words[2]))
	}
	return last
}

// pollUntil repeats a request until it succeeds with a response that matches pattern, and returns
// the last submatch.
func (s *scenario) pollUntil(line, pattern string) (match string) {
	s.T.Helper()
	want := regexp.MustCompile(s.expand(pattern))
	e2e.Await(s.T, e2e.WaitTimeout, func() string {
		r := s.send(line, "")
		m := want.FindStringSubmatch(e2e.Compact(r.stdout))
		if r.status != http.StatusOK || m == nil {
			return fmt.Sprintf("%s returned %d %s%s, want %s", line, r.status, r.stdout, r.stderr, want)
		}
		match = m[len(m)-1]
		return ""
	})
	return match
}

// nameID assigns a name to the string in a field of a step's JSON output.
func (s *scenario) nameID(name, field string, st *step) {
	s.T.Helper()
	m := regexp.MustCompile(`"` + field + `":\s*"([^"]+)"`).FindStringSubmatch(st.stdout)
	if m == nil {
		s.T.Fatalf("%s has no field %s: status %d\n%s%s", st.name, field, st.status, st.stdout, st.stderr)
	}
	s.ids[name] = m[1]
}

// nameLatestRun assigns a name to the newest run.
func (s *scenario) nameLatestRun(name string) {
	s.T.Helper()
	s.nameID(name, "runId", s.send("GET /api/runs?workspaceId={workspace}&limit=1", ""))
}

// awaitNamedRun waits until a named run has finished.
func (s *scenario) awaitNamedRun(name string) {
	s.T.Helper()
	s.pollUntil("GET /api/await_run?workspaceId={workspace}&runId={"+name+"}", `"done":true`)
}

// minWaitPolls is the number of polls after which a program counts as waiting for a run.
const minWaitPolls = 3

// recordBlocking records whether a program waits for a run of shop/gated, which cannot finish while
// its gate is closed. The program either submits that run with the argument {gate}, or receives its
// ID as {running}.
//
// The outcome does not depend on a timer. A proxy makes the program's long polls return
// immediately, and opens the gate if the program keeps polling. A program that exits while the gate
// is closed therefore did not wait.
func (s *scenario) recordBlocking(line string) {
	s.T.Helper()
	s.gateCount++
	gate := "g" + strconv.Itoa(s.gateCount)
	command := strings.ReplaceAll(line, "{gate}", gate)
	awaitStart := func() {
		e2e.Await(s.T, e2e.WaitTimeout, func() string {
			if _, err := os.Stat(filepath.Join(s.Code, "started-"+gate)); err != nil {
				return line + ": the run has not started"
			}
			return ""
		})
		s.nameLatestRun(gate)
	}
	if strings.Contains(line, "{running}") {
		s.execute(`coflux submit --no-wait shop/gated "`+gate+`"`, s.node.Host())
		awaitStart()
		command = strings.ReplaceAll(line, "{running}", s.ids[gate])
	}

	var opened atomic.Bool
	var polls atomic.Int64
	open := func() {
		opened.Store(true)
		_ = os.WriteFile(filepath.Join(s.Code, "gate-"+gate), nil, 0o600)
	}
	timeout := regexp.MustCompile(`(timeoutMs(?:=|":\s*))\d+`)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: s.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: s.node.Host()})
		if !strings.HasPrefix(r.In.URL.Path, "/api/await_run") {
			return
		}
		if polls.Add(1) >= minWaitPolls {
			open()
			return
		}
		r.Out.URL.RawQuery = timeout.ReplaceAllString(r.In.URL.RawQuery, "${1}0")
		if body, _ := io.ReadAll(r.In.Body); len(body) > 0 {
			body = timeout.ReplaceAll(body, []byte("${1}0"))
			r.Out.Body, r.Out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		}
	}})
	defer proxy.Close()
	defer time.AfterFunc(e2e.WaitTimeout, open).Stop() // in case the program waits without polling

	st := s.record(line, s.execute(command, proxy.Listener.Addr().String()))
	st.properties["waits for the run"] = strconv.FormatBool(opened.Load())
	st.stdout, st.stderr = "", "" // the run's progress is not deterministic
	open()
	awaitStart()
	s.awaitNamedRun(gate)
}

// transcript converts the recorded steps to properties.
func (s *scenario) transcript() (all contract.Transcript) {
	var pairs []string
	longestFirst := func(a, b string) int { return len(s.ids[b]) - len(s.ids[a]) } // one id may contain another
	for _, name := range slices.SortedFunc(maps.Keys(s.ids), longestFirst) {
		pairs = append(pairs, s.ids[name], "{"+name+"}")
	}
	idsToNames := strings.NewReplacer(pairs...)
	for _, st := range s.steps {
		properties := contract.Properties{"status": strconv.Itoa(st.status)}
		for key, value := range st.properties {
			properties[key] = idsToNames.Replace(value)
		}
		if st.exact || st.header != nil || strings.Contains(st.name, "-o json") {
			lines := strings.Split(strings.TrimSpace(st.stderr), "\n")
			for root, text := range map[string]string{"json": st.stdout, "stderr": lines[len(lines)-1]} {
				var document any
				if json.Unmarshal([]byte(idsToNames.Replace(text)), &document) == nil {
					flatten(properties, root, "", document, st.exact)
				}
			}
		}
		all = append(all, contract.Entry{Name: st.name, Properties: properties})
	}
	return all
}

var (
	// stableField matches the JSON fields whose values are the same in every run of the scenario,
	// on every machine. For other strings and numbers, only the type is recorded.
	stableField = regexp.MustCompile(`^(` + strings.Join([]string{
		"type", "kind", "status", "state", "role", "error", "level", "outcome", "name", "module", "target", "workflow",
		"title", "template", "attempt", "priority", "limit", "size", "path", "blobKey", "default", "cron", "every",
		"timezone", "overlap", "catchUp", "jitter", "calendar", "freeDay", "perMinute", "maxSize", "timeout", "delay",
		"keepMs", "keepRuns", "keepBytes", "archiveAfterMs", "backoffMin", "backoffMax", "totalCount", "totalSize", "instruction",
		"steps", "stepNumber", "date", "weekend", "what", "slots", "change",
	}, "|") + `)$`)
	// userData matches the fields that hold the scenario's own values, which are stable at any
	// depth.
	userData = regexp.MustCompile(`^(data|labels|requires|parameters)$`)
	// racyField matches the fields whose content depends on timing: measurements that may not have
	// arrived yet, and the calls that an execution happened to wait for. The interpreters depend on the machine.
	racyField = regexp.MustCompile(`^(used|machine|dependencies|pythons)$`)
	// namedID matches a value that starts with the name of an ID.
	namedID = regexp.MustCompile(`^\{\w+\}[\w:/]*$`)
)

// flatten adds a property for a JSON value at path, and for everything in it.
func flatten(properties contract.Properties, path, field string, value any, exact bool) {
	if racyField.MatchString(field) {
		return
	}
	exact = exact || userData.MatchString(field)
	encoded, _ := json.Marshal(value)
	text, kind := string(encoded), ""
	switch v := value.(type) {
	case map[string]any:
		kind = "object"
		for key, item := range v {
			flatten(properties, path+"."+key, key, item, exact)
		}
	case []any:
		v = slices.DeleteFunc(v, func(item any) bool { // only a busy machine gives this warning
			return field == "warnings" && strings.Contains(fmt.Sprint(item), "is still importing the code")
		})
		kind = fmt.Sprintf("array of %d", len(v))
		for i, item := range v {
			flatten(properties, fmt.Sprintf("%s[%d]", path, i), field, item, exact)
		}
	case string:
		if !exact && !stableField.MatchString(field) && !namedID.MatchString(v) {
			kind = "string"
		}
	case float64:
		if !exact && !stableField.MatchString(field) {
			kind = "number"
		}
	}
	properties[path] = cmp.Or(kind, text)
}
