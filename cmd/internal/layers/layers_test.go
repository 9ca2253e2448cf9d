package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/coflux-mesh/coflux"

// allowedImports lists the packages that each package may import. Dependencies point downward only.
// Every new package needs a row. A row that ends with /... matches all packages below it. The
// comment above a row describes the package.
var allowedImports = map[string][]string{
	"cmd/coflux-node":    {"pyexec/supervisor", "cmd/internal/..."},
	"cmd/coflux":         {"node/docs", "node/api/activation", "node/text/durations", "cmd/internal/layout", "pyexec/confine", "consensus/trust", "node/api/client", "node/telemetry/health", "node/api/webhook", "node/code/modules", "node/mesh/recovery", "node/storage/backup", "node/text/decode", "node/text/escape", "node/text/suggest", "node/value/render", "node/value/schema", "node/worker", "pyexec", "pyexec/parts", "pyexec/project", "pyexec/interpreter", "pyexec/supervisor", "scheduler/holidays", "scheduler/timezones", "cmd/internal/...", "consensus/atomicfile", "node/text/truncate", "node/text/bytesize"},
	"cmd/coflux-checker": {"cmd/internal/..."},
	// Starts a node from its flags. It needs consensus and logstore for the exit statuses of their
	// errors, transport to query the mesh about a damaged node, and trust to recognize tokens.
	"cmd/internal/daemon": {"node", "node/telemetry/health", "node/telemetry/support", "node/text/decode", "node/mesh/keys", "node/mesh/recovery", "consensus", "consensus/logstore", "consensus/transport", "consensus/trust", "pyexec/confine", "pyexec/interpreter", "cmd/internal/..."},
	// Sample data for developers: runs the scheduler and writes what a node would write.
	"cmd/internal/sample": {"node/storage/asset", "node/storage/blob", "node/telemetry/journal", "scheduler", "scheduler/...", "consensus", "consensus/state", "cmd/internal/version", "node/apitype", "node/code/definition", "node/code/bundle", "node/mesh/keys", "node/secret/vault", "consensus/transport"},
	// Command errors, with hints.
	"cmd/internal/clierr": {"node/api/client"},
	// Cancellable sleep and shared timeouts.
	"cmd/internal/wait": nil,
	// Writes private JSON files atomically.
	"cmd/internal/jsonfile": {"cmd/internal/output"},
	"cmd/internal/output":   {"consensus/atomicfile"},
	// Parses and formats times, sizes and values.
	"cmd/internal/human": {"node/text/durations", "node/api/client", "node/value/render"},
	// Styled lines, tables and redrawing.
	"cmd/internal/term": {"node/text/escape"},
	// Renders a run as a tree.
	"cmd/internal/runview": {"cmd/internal/human", "cmd/internal/term", "cmd/internal/wait", "node/api/client", "node/value/render", "node/text/truncate", "node/text/bytesize"},
	// Writes blobs to files.
	"cmd/internal/download": {"cmd/internal/output", "cmd/internal/clierr", "node/api/client"},
	// Packs a project and deploys it.
	"cmd/internal/dotenv": nil,
	"cmd/internal/layout": {"node/code/bundle", "node/text/decode", "pyexec/project"},
	"cmd/internal/deploy": {"node/api/activation", "cmd/internal/layout", "node/telemetry/health", "cmd/internal/dotenv", "node/text/decode", "pyexec/project", "cmd/internal/clierr", "cmd/internal/human", "cmd/internal/jsonfile", "cmd/internal/wait", "node/api/client", "node/code/bundle", "node/code/environment", "node/text/bytesize", "node/text/escape"},
	// The local directory in which a failed step is debugged.
	"cmd/internal/fix":    {"cmd/internal/clierr", "cmd/internal/deploy", "cmd/internal/download", "cmd/internal/jsonfile", "cmd/internal/runview", "node/api/client", "node/code/bundle", "node/code/environment", "pyexec/interpreter", "pyexec/project", "pyexec/sdk"},
	"cmd/internal/doctor": {"cmd/internal/output", "node/api/client", "node/telemetry/health", "node/telemetry/support"},
	// The launcher of a pool, its file and its drivers.
	"cmd/internal/pool": {"cmd/internal/clierr", "cmd/internal/human", "cmd/internal/wait", "consensus/atomicfile", "consensus/state", "node/api/client", "node/text/bytesize", "node/text/decode", "node/text/escape", "node/text/suggest", "node/text/truncate", "scheduler/core", "scheduler/pools"},
	// Parses crontabs and imports them as schedules.
	"cmd/internal/crontab": {"cmd/internal/clierr", "cmd/internal/human", "cmd/internal/wait", "node/api/client", "node/text/decode", "scheduler/cron", "scheduler/timezones"},
	// Runs and compares benchmarks.
	"cmd/internal/bench": {"cmd/internal/clierr", "cmd/internal/human", "cmd/internal/localmesh", "cmd/internal/version", "node/api/client"},
	// The harness of the end-to-end tests.
	"cmd/internal/e2e": {"cmd/internal/checker", "cmd/internal/contract", "consensus/trust", "node/api/client", "node/testkit/faulttest", "pyexec/testpython", "node/testkit/datadir", "node/testkit/sandbox"},
	// Runs tests for CI.
	"cmd/internal/testrun": {"node/testkit/faulttest"},
	// Writes the files of a new project.
	"cmd/internal/scaffold": {"consensus/atomicfile", "pyexec/project"},
	// Connects breakpoint() to the terminal.
	"cmd/internal/debugger": nil,
	// Parses iCalendar files.
	"cmd/internal/ics": {"scheduler/timezones"},
	"cmd/internal/...": {"node", "node/api/client", "node/text/suggest", "consensus/trust", "pyexec", "pyexec/sdk", "cmd/internal/..."},
	// Assembles a node.
	"node": {"node/...", "scheduler", "scheduler/...", "consensus", "consensus/...", "pyexec", "pyexec/..."},
	// Stream items, for agents and workers.
	"node/storage/streams": {"node/storage/archive", "node/internal/clock", "node/wire", "scheduler/core", "consensus/state", "pyexec"},
	// Requests between nodes, and leader discovery.
	"node/mesh/peers": {"node/leader", "node/wire", "node/internal/panics", "node/storage/blob", "node/storage/blob/maintenance", "node/telemetry/journal", "node/telemetry/logs", "scheduler", "scheduler/core", "consensus", "consensus/transport", "consensus/state", "node/apitype"},
	// Mesh membership and node removal.
	"node/mesh/members": {"node/mesh/peers", "node/wire", "node/leader", "node/agent", "node/mesh/gossip", "node/storage/blob", "node/storage/blob/maintenance", "node/internal/clock", "scheduler/core", "scheduler/membership", "consensus", "consensus/state", "scheduler/timezones", "node/apitype", "consensus/atomicfile"},
	// An agent without a node.
	"node/worker": {"pyexec/dircache", "pyexec/confine", "node/apitype", "node/telemetry/machine", "node/code/modules", "node/storage/streams", "node/agent", "node/leader", "node/wire", "node/api/client", "node/api/compat", "node/storage/blob", "node/internal/clock", "node/telemetry/logs", "scheduler", "scheduler/core", "scheduler/pools", "consensus/state", "pyexec", "pyexec/supervisor", "scheduler/timezones"},
	// The test node that the pytest plugin uses.
	"node/testnode": {"node/agent", "node/leader", "node/code/modules", "node/internal/clock", "scheduler/calls", "scheduler/core", "scheduler/workspaces", "consensus/state", "pyexec", "pyexec/confine"},
	// The Python code that a node serves.
	"node/code/modules": {"pyexec/dircache", "node/internal/clock", "node/wire", "node/text/truncate", "node/text/bytesize", "node/secret/mask", "node/mesh/members", "node/agent", "node/mesh/gossip", "node/storage/blob", "node/code/bundle", "node/internal/panics", "node/storage/disk", "node/code/environment", "scheduler/core", "scheduler/deployments", "consensus/state", "pyexec", "pyexec/confine", "node/apitype", "node/code/definition"},
	// Reserves disk space for the state.
	"node/storage/disk": {"node/storage/blob", "node/internal/clock", "node/apitype", "node/text/bytesize", "consensus/atomicfile"},
	// Backup, restore, and recovery from the loss of quorum.
	"node/mesh/recovery": {"node/mesh/oncegap", "scheduler/calls", "node/mesh/peers", "node/mesh/keys", "node/storage/archive", "node/storage/backup", "node/storage/blob", "node/storage/blob/maintenance", "node/internal/clock", "scheduler", "scheduler/core", "scheduler/membership", "consensus", "consensus/transport", "consensus/state", "node/apitype", "consensus/atomicfile"},
	// Describes the keys of once= that a restore or recovery may have lost.
	"node/mesh/oncegap": {"node/apitype", "scheduler/calls", "consensus/state"},
	// The mesh secret, tokens, certificates, joining.
	"node/mesh/keys": {"node/text/decode", "node/mesh/peers", "node/internal/clock", "node/secret/vault", "scheduler/auth", "scheduler/core", "consensus", "consensus/transport", "consensus/trust", "consensus/state", "node/apitype", "consensus/atomicfile"},
	// Makes scheduling decisions and dispatches them to the agents.
	"node/leader": {"pyexec/call", "node/wire", "node/telemetry/trace", "node/internal/panics", "node/storage/archive", "node/secret/vault", "node/internal/clock", "scheduler", "scheduler/...", "consensus", "consensus/state"},
	// Runs the executions that the leader assigns.
	"node/agent": {"node/value/celeryreport", "scheduler/celery", "scheduler/replay", "pyexec/parts", "pyexec/stack", "node/storage/filescan", "node/storage/s3", "node/value/diff", "node/value/preview", "node/wire", "node/telemetry/trace", "node/internal/panics", "node/storage/asset", "node/storage/blob", "node/internal/clock", "node/telemetry/journal", "node/secret/mask", "node/internal/dedupe", "node/value/schema", "node/secret/vault", "scheduler", "scheduler/calls", "scheduler/core", "scheduler/deployments", "scheduler/triggers", "consensus/state", "pyexec", "pyexec/confine", "scheduler/timezones", "node/apitype", "consensus/atomicfile"},
	// The protocol between agents and the leader.
	"node/wire": {"consensus/state", "scheduler/calls", "scheduler/core", "node/apitype", "pyexec/call"},
	// The health checks of a mesh.
	"node/telemetry/health": {"node/apitype", "node/text/bytesize", "node/text/escape", "node/text/truncate"},
	// Measures machine load.
	"node/telemetry/machine": {"node/apitype"},
	"node/telemetry/support": {},
	// The stalls of a node, and their causes.
	"node/telemetry/stalls": {"node/apitype", "pyexec/confine"},
	// Stages of executions, as clients see them.
	"node/telemetry/trace": {"node/apitype"},
	// Keeps a panic from crashing the node.
	"node/internal/panics": {"consensus/state"},
	// For tests.
	"node/testkit": {"node/wire", "consensus/transport", "consensus/state", "scheduler", "scheduler/core"},
	// Contains only tests.
	"node/testkit/simulation": nil,
	// Contains only tests.
	"node/testkit/year": nil,
	// For tests.
	"node/testkit/mutation": nil,
	// Skips expensive tests by default.
	"node/testkit/heavy": nil,
	// Isolates the tests that need root.
	"node/testkit/sandbox": nil,
	// Seed ranges and the no-retry marker, for tests.
	"node/testkit/faulttest": nil,
	// Prepares data directories, for tests.
	"node/testkit/datadir": {"consensus", "pyexec"},
	// Serves HTTP requests. It imports bundle and environment for errors that a client can fix.
	"node/api": {"node/value/celeryreport", "node/mesh/oncegap", "node/api/activation", "node/secret/mask", "node/internal/clock", "pyexec/parts", "node/wire", "node/telemetry/health", "node/value/render", "node/api/webhook", "node/storage/archive", "node/storage/runindex", "node/telemetry/costs", "node/api/audit", "node/value/preview", "node/telemetry/notify", "node/api/openid", "node/api/compat", "scheduler", "scheduler/...", "consensus/state", "consensus/trust", "node/storage/asset", "node/storage/blob", "node/code/bundle", "node/code/environment", "node/telemetry/journal", "node/value/schema", "node/text/suggest", "node/text/escape", "node/apitype", "node/code/definition", "node/internal/fields", "node/api/bind", "node/text/truncate"},
	// The requests, documents and errors of the HTTP API.
	"node/apitype": nil,
	// Decodes JSON objects field by field.
	"node/internal/fields": {"node/apitype", "node/text/truncate"},
	// Validates workflow definitions.
	"node/code/definition": {"consensus/state", "node/api/bind", "node/apitype", "node/internal/fields", "node/storage/filescan", "node/value/schema", "pyexec/project", "scheduler/core", "scheduler/schedules", "scheduler/triggers"},
	// The Go client of the HTTP API.
	"node/api/client": {"node/api/compat", "consensus/trust", "node/apitype", "node/internal/fields"},
	// Prevents older nodes from ignoring request fields.
	"node/api/compat": nil,
	// The web UI.
	"node/ui": nil,
	// The documentation.
	"node/docs": {"examples", "node/text/suggest"},
	// The example projects, which the documentation includes.
	"examples": nil,
	// For tests.
	"node/docs/reference": nil,
	// Checks values against JSON schemas.
	"node/value/schema": {"node/internal/regex", "node/text/truncate"},
	// Discovers the other nodes.
	"node/mesh/gossip": nil,
	// Asset manifests (file lists).
	"node/storage/asset": nil,
	// Reports changes to schedules and triggers.
	"node/api/activation": {"node/apitype", "node/text/durations"},
	// The audit log.
	"node/api/audit": {"consensus/atomicfile"},
	// The format and locations of backups.
	"node/storage/backup": {"node/storage/s3"},
	// Detects new files in a directory or bucket.
	"node/storage/filescan": {"node/storage/s3", "consensus/state"},
	// The packaged code of a deployment.
	"node/code/bundle": {"consensus/trust", "pyexec/project"},
	// Python environments of deployments.
	"node/code/environment": {"pyexec/dircache", "node/text/decode", "pyexec/interpreter"},
	// S3 buckets.
	"node/storage/s3":        nil,
	"node/storage/s3/s3test": nil,
	// Content-addressed values and files.
	"node/storage/blob": {"consensus/atomicfile", "node/internal/clock"},
	// The hashes of pickles with parts.
	"node/storage/joined": {"node/storage/blob", "node/internal/clock", "pyexec/parts", "consensus/atomicfile"},
	// Finished runs on disk.
	"node/storage/archive": {"node/storage/asset", "node/storage/blob", "consensus/state", "scheduler/core", "scheduler/packs", "scheduler/quotas", "scheduler/repair", "scheduler/why", "node/value/preview", "node/internal/clock", "consensus/atomicfile"},
	// The disk space of finished runs.
	"node/storage/retention": {"node/storage/runindex", "scheduler/repair", "node/storage/blob", "node/storage/archive", "node/telemetry/journal", "node/apitype", "node/internal/clock", "scheduler/auth", "scheduler/calls", "scheduler/core", "scheduler/packs", "consensus/state"},
	// Aggregated resource usage of runs.
	"node/telemetry/costs": {"node/storage/archive", "node/apitype"},
	// Counts of runs.
	"node/storage/runindex": {"node/storage/archive", "node/apitype", "node/value/preview", "scheduler/core", "scheduler/repair", "scheduler/schedules", "scheduler/triggers", "scheduler/why", "consensus/state"},
	// The fields in which two values differ.
	"node/value/diff": {"consensus/state", "node/value/preview"},
	// One-line previews of values and calls.
	"node/value/preview": {"consensus/state", "node/text/truncate"},
	// Log lines on the disk of one node.
	"node/telemetry/journal": {"node/internal/regex", "node/text/escape", "consensus/atomicfile", "node/text/truncate"},
	// Execution metrics for Prometheus.
	"node/telemetry/prom": {"consensus/state"},
	// Sends alerts.
	"node/telemetry/notify": {"scheduler/alerts", "node/text/escape"},
	// Binds arguments to workflow parameters.
	"node/api/bind": {"consensus/state", "node/apitype", "node/internal/fields", "node/storage/blob", "node/value/render", "node/value/schema", "scheduler/core", "node/text/truncate"},
	// OpenID Connect logins.
	"node/api/openid":   nil,
	"node/api/webhook":  nil,
	"node/value/render": {"node/text/escape", "node/apitype"},
	// Reports on a Celery application, for the API and the agent.
	"node/value/celeryreport": {"consensus/state", "node/apitype", "scheduler/core"},
	// Regular expressions with bounded running time.
	"node/internal/regex": nil,
	// Replicates log lines to the journals of several nodes, and reads from all of them.
	"node/telemetry/logs": {"consensus/state", "node/storage/blob", "node/internal/clock", "node/telemetry/journal", "node/internal/dedupe"},
	// Replication, repair and garbage collection of blobs.
	"node/storage/blob/maintenance": {"consensus/state", "scheduler/core", "node/storage/asset", "node/storage/blob", "node/internal/clock", "node/storage/s3"},
	// Clocks and cancellable sleep.
	"node/internal/clock": nil,
	// Recently seen IDs.
	"node/internal/dedupe": nil,
	// "Did you mean" suggestions.
	"node/text/suggest": nil,
	// Decodes text that users provide.
	"node/text/decode": nil,
	// Parses sizes such as "25M".
	"node/text/bytesize": nil,
	// Formats durations.
	"node/text/durations": nil,
	// Truncates strings.
	"node/text/truncate": nil,
	// Encrypts secrets.
	"node/secret/vault": nil,
	// Escapes non-printing characters.
	"node/text/escape": nil,
	// Masks secrets in strings.
	"node/secret/mask": nil,
	// Step, and the tables of requests, timers and hooks.
	"scheduler": {"consensus/state", "scheduler/..."},
	// The scheduling rules, from the lowest layer to the highest. See scheduler/README.md.
	"scheduler/core":        {"consensus/state", "node/text/truncate"},
	"scheduler/calls":       {"consensus/state", "scheduler/core"},
	"scheduler/backlog":     {"consensus/state", "scheduler/core"},
	"scheduler/celery":      {"consensus/state", "scheduler/core"},
	"scheduler/placement":   {"consensus/state", "scheduler/backlog", "scheduler/core"},
	"scheduler/pools":       {"consensus/state", "scheduler/core", "scheduler/placement"},
	"scheduler/why":         {"consensus/state", "scheduler/backlog", "scheduler/calls", "scheduler/core", "scheduler/placement", "scheduler/pools"},
	"scheduler/schedules":   {"consensus/state", "scheduler/calls", "scheduler/core", "scheduler/cron", "scheduler/holidays", "scheduler/pools", "scheduler/why"},
	"scheduler/triggers":    {"consensus/state", "scheduler/calls", "scheduler/core", "scheduler/schedules"},
	"scheduler/auth":        {"consensus/state", "scheduler/core"},
	"scheduler/connections": {"consensus/state", "scheduler/calls", "scheduler/core"},
	"scheduler/repair":      {"consensus/state", "scheduler/calls", "scheduler/core", "scheduler/why"},
	"scheduler/deployments": {"scheduler/placement", "consensus/state", "scheduler/auth", "scheduler/backlog", "scheduler/core", "scheduler/schedules", "scheduler/triggers"},
	"scheduler/quotas":      {"consensus/state", "node/text/escape", "scheduler/auth", "scheduler/calls", "scheduler/core", "scheduler/deployments", "scheduler/pools", "scheduler/schedules"},
	"scheduler/membership":  {"consensus/state", "scheduler/core"},
	"scheduler/alerts":      {"consensus/state", "scheduler/auth", "scheduler/calls", "scheduler/core", "scheduler/membership", "scheduler/pools", "scheduler/quotas", "scheduler/schedules", "scheduler/triggers", "scheduler/why"},
	"scheduler/packs":       {"consensus/state", "scheduler/alerts", "scheduler/calls", "scheduler/core"},
	"scheduler/workspaces":  {"consensus/state", "scheduler/alerts", "scheduler/core", "scheduler/pools"},
	// For tests.
	"scheduler/internal/rig": {"consensus/state", "scheduler", "scheduler/..."},
	// Computes the due times of schedules.
	"scheduler/cron":      {"scheduler/timezones"},
	"scheduler/timezones": nil,
	"scheduler/holidays":  nil,
	// Raft and cluster membership.
	"consensus": {"consensus/logstore", "consensus/transport", "consensus/state", "consensus/atomicfile"},
	// The on-disk Raft log, with corruption detection.
	"consensus/logstore": {"consensus/atomicfile"},
	// Atomic file writes.
	"consensus/atomicfile": nil,
	// Connections between the nodes of a mesh.
	"consensus/transport": {"consensus/trust"},
	// Certificates and tokens, also for clients.
	"consensus/trust": nil,
	// An in-memory network for tests.
	"consensus/memnet": nil,
	// The state tables.
	"consensus/state": nil,
	// Runs Python functions in separate processes.
	"pyexec": {"pyexec/dircache", "pyexec/call", "pyexec/project", "pyexec/parts", "pyexec/stack", "pyexec/interpreter", "pyexec/sdk", "pyexec/supervisor", "pyexec/confine", "consensus/atomicfile"},
	// Starts and stops task processes, and outlives a node that hangs.
	"pyexec/supervisor": {"pyexec/confine"},
	// Confines task processes: their user and resource limits.
	"pyexec/confine": nil,
	// The cache that workers share between jobs.
	"pyexec/dircache": {"consensus/atomicfile"},
	// Finds Python and installs the SDK for it.
	"pyexec/interpreter": {"pyexec/sdk"},
	// What the leader tells a Python process about its call.
	"pyexec/call": nil,
	// Reads the import settings in pyproject.toml.
	"pyexec/project": nil,
	// Joins a pickle and its parts.
	"pyexec/parts": nil,
	// The Python SDK.
	"pyexec/sdk": nil,

	"pyexec/stack": nil,
	// For tests.
	"pyexec/testpython": nil,

	// The rule of strict runs.
	"scheduler/replay": {"consensus/state", "scheduler/calls", "scheduler/core"},
	// Simulation tests of the scheduler.
	"scheduler/simulation": nil,
}

// source is one Go file of the repository.
type source struct {
	dir, name string // relative to the repository
	lines     int
	file      *ast.File
	fset      *token.FileSet
}

func (s source) location(pos token.Pos) string {
	return path.Join(s.dir, s.name) + ":" + strconv.Itoa(s.fset.Position(pos).Line)
}

func (s source) isTest() bool { return strings.HasSuffix(s.name, "_test.go") }

// sources parses every Go file in the repository.
func sources(t *testing.T) []source {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	if _, err := os.Stat(filepath.Join(root, "go.mod")); err != nil {
		t.Fatal(err)
	}
	var all []source
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); file != root && (strings.HasPrefix(name, ".") || name == "testdata") {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(file, ".go") {
			return nil
		}
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		fset := token.NewFileSet()
		parsed, err := parser.ParseFile(fset, file, data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, file)
		if err != nil {
			return err
		}
		dir, name := path.Split(filepath.ToSlash(rel))
		all = append(all, source{strings.TrimSuffix(dir, "/"), name, strings.Count(string(data), "\n"), parsed, fset})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func covers(row, dir string) bool {
	if parent, recursive := strings.CutSuffix(row, "/..."); recursive {
		return strings.HasPrefix(dir, parent+"/") && dir != "scheduler/internal/rig" // only tests import it
	}
	return row == dir
}

// lookupRow returns the allowed imports of a package. An exact match takes precedence.
func lookupRow(dir string) (allowed []string, ok bool) {
	if allowed, ok := allowedImports[dir]; ok {
		return allowed, true
	}
	for r, allowed := range allowedImports {
		if covers(r, dir) {
			return allowed, true
		}
	}
	return nil, false
}

func imports(s source) []string {
	var out []string
	for _, spec := range s.file.Imports {
		p, _ := strconv.Unquote(spec.Path.Value)
		out = append(out, p)
	}
	return out
}

func TestLayers(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	for _, s := range sources(t) {
		allowed, hasRow := lookupRow(s.dir)
		if !hasRow {
			t.Errorf("%s/%s: package %q has no row in the layers table", s.dir, s.name, s.dir)
			continue
		}
		if s.isTest() {
			continue // tests may import anything
		}
		for _, p := range imports(s) {
			relPath, found := strings.CutPrefix(p, module+"/")
			if !found {
				continue
			}
			i := slices.IndexFunc(allowed, func(r string) bool { return covers(r, relPath) })
			if i < 0 {
				t.Errorf("%s/%s imports %s: %s may import %v", s.dir, s.name, relPath, s.dir, allowed)
				continue
			}
			used[s.dir+" "+allowed[i]] = true
		}
	}
	for dir, allowed := range allowedImports {
		for _, r := range allowed {
			if !strings.HasSuffix(dir, "/...") && !used[dir+" "+r] {
				t.Errorf("%s does not import %s: remove it from the table", dir, r)
			}
		}
	}
}

// The table itself must have no cycles.
func TestLayersAreAcyclic(t *testing.T) {
	t.Parallel()
	visited := map[string]bool{}
	var visit func(dir string, ancestors []string)
	visit = func(dir string, ancestors []string) {
		if slices.Contains(ancestors, dir) {
			t.Errorf("import cycle: %v", append(ancestors, dir))
			return
		}
		if visited[dir] {
			return
		}
		visited[dir] = true
		for _, r := range allowedImports[dir] {
			for next := range allowedImports {
				if next != dir && !strings.HasSuffix(next, "/...") && covers(r, next) {
					visit(next, append(slices.Clone(ancestors), dir))
				}
			}
		}
	}
	for dir := range allowedImports {
		visit(dir, nil)
	}
}

func TestEveryPackageHasOneComment(t *testing.T) {
	t.Parallel()
	comments, tests := map[string]int{}, map[string]bool{}
	for _, s := range sources(t) {
		if s.isTest() {
			tests[s.dir] = true
			continue
		}
		comments[s.dir] += 0
		if s.file.Doc != nil && !strings.HasPrefix(s.file.Doc.Text(), "Code generated") {
			comments[s.dir]++
		}
	}
	for dir, n := range comments {
		if n != 1 {
			t.Errorf("package %s has %d package comments, want one", dir, n)
		}
	}
	for dir := range tests {
		if _, hasCode := comments[dir]; !hasCode {
			t.Errorf("package %s has only tests and no package comment: add a doc.go", dir)
		}
	}
}

func TestNoInit(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: init() is not allowed: declare registries as slice literals", s.location(f.Pos()))
			}
		}
	}
}

// The engine sits below the HTTP layer, regardless of what the table allows. Only package node,
// which assembles both, imports the server, and only the worker imports the client.
func TestEngineDoesNotImportHTTPLayer(t *testing.T) {
	t.Parallel()
	for dir, allowed := range allowedImports {
		if dir == "node" || dir == "node/api" || strings.HasPrefix(dir, "cmd/") {
			continue
		}
		if slices.Contains(allowed, "node/api") || dir != "node/worker" && slices.Contains(allowed, "node/api/client") {
			t.Errorf("%s imports the HTTP layer: use node/apitype instead", dir)
		}
	}
	if len(allowedImports["node/apitype"]) > 0 {
		t.Errorf("node/apitype must be a leaf, but imports %v", allowedImports["node/apitype"])
	}
}
