package layers

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// patterns select packages by directory. As in the go command, "a/..." matches a and every package
// below it, and "..." matches all. The longest match counts, and a leading "!" excludes.
type patterns []string

// testSupport is the highest layer, so that no program contains it. Bans do not apply to it.
var testSupport = patterns{
	"node/api/apitest", "node/api/subjecttests/...", "cmd/coflux/internal/clitest",
	"node/testkit/...", "node/docs/reference", "node/storage/s3/s3test", "consensus/memnet",
	"pyexec/testpython", "scheduler/internal/rig", "scheduler/simulation",
	"cmd/internal/dev/...",
}

// layers orders the packages, lowest first. A package may import its own layer and those before it.
// Test files may import anything.
var layers = []patterns{
	// Helpers and types that clients share with nodes.
	{"node/text/...", "node/apitype", "consensus/atomicfile", "consensus/trust", "examples/..."},
	// Python processes, which are independent of the state.
	{"pyexec/..."},
	// The replicated state, which is independent of the rules that change it.
	{"consensus/..."},
	// The rules. scheduler/README.md orders their packages.
	{"scheduler/..."},
	// Formats and helpers of a node.
	{"node/internal/...", "node/secret/...", "node/value/...", "node/wire", "node/docs/...", "node/ui/..."},
	// Data outside the Raft log.
	{"node/storage/...", "node/telemetry/..."},
	// Libraries that the API shares with nodes or the CLI.
	{
		"node/code/...", "node/mesh/gossip", "node/mesh/oncegap", "node/api/activation", "node/api/audit",
		"node/api/bind", "node/api/compat", "node/api/openid", "node/api/webhook",
	},
	// The two halves of the engine.
	{"node/agent/...", "node/leader/..."},
	// Membership, and requests between nodes.
	{"node/mesh/..."},
	// Components that use the whole engine.
	{"node/code/modules", "node/telemetry/alerting", "node/telemetry/prom", "node/testnode"},
	// Clients of the HTTP API. The engine uses only node/apitype.
	{"node/api/client/...", "node/worker/..."},
	// The HTTP server.
	{"node/api/..."},
	// The settings of a node, and reports on its mesh and its data.
	{"node/config", "node/overview", "node/upgrade"},
	// The assembled node.
	{"node"},
	// Libraries of the programs.
	{"cmd/internal/..."},
	// The programs.
	{"cmd/...", "cmd/internal/daemon"},
	testSupport,
}

// ban forbids dependencies that the order of the layers would allow.
type ban struct {
	packages, banned patterns
	directOnly       bool // indirect dependencies are allowed
	reason           string
}

var raft = patterns{"consensus", "consensus/logstore", "consensus/transport"}

// executors are the packages that run Python processes, and speak their protocol.
var executors = patterns{"pyexec", "pyexec/pipes", "pyexec/protocol", "pyexec/workdir"}

var bans = []ban{
	{
		packages: patterns{"node/apitype", "consensus/state"},
		banned:   patterns{"..."},
		reason:   "the formats of the API and the state must not change with another package",
	},
	{
		packages: patterns{"scheduler/..."},
		banned:   patterns{"...", "!scheduler/...", "!consensus/state", "!node/text/..."},
		reason:   "the scheduler is a pure function of the state",
	},
	{
		packages: patterns{"consensus/..."},
		banned:   patterns{"...", "!consensus/..."},
		reason:   "replication is independent of the rest of a node",
	},
	{
		packages: patterns{"node/agent/...", "node/api/...", "node/storage/...", "node/wire"},
		banned:   raft,
		reason:   "only the leader writes to Raft, and this code must work without it",
	},
	{
		packages: patterns{"node/leader/..."},
		banned:   patterns{"node/agent/...", "pyexec/...", "!pyexec/call", "!pyexec/diskspace", "!pyexec/platform"},
		reason:   "the leader reaches agents only through frames, and needs no Python",
	},
	{
		packages: patterns{"node/api/..."},
		banned:   slices.Concat(executors, patterns{"node/agent/...", "node/api/client"}),
		reason:   "handlers reach their node only through base.Config",
	},
	{
		packages: patterns{"node/api/client/..."},
		banned: patterns{
			"...", "!node/api/client/...", "!node/api/compat", "!node/apitype", "!node/internal/fields",
			"!node/text/...", "!consensus/trust",
		},
		reason: "other programs import the Go client, so it must stay small",
	},
	{
		packages: patterns{"cmd/internal/...", "!cmd/internal/daemon"},
		banned:   slices.Concat(raft, executors, patterns{"node/agent/...", "node/api"}),
		reason:   "the libraries of the CLI reach a node through node/api/client, on any operating system",
	},
	{
		packages:   patterns{"cmd/coflux/..."},
		banned:     slices.Concat(raft, patterns{"node", "node/agent/...", "node/api", "node/leader/..."}),
		directOnly: true,
		reason:     "commands reach a node through node/api/client, and start one through cmd/internal/daemon",
	},
}

// longestMatch returns the longest pattern that matches dir, or "".
func (ps patterns) longestMatch(dir string) (longest string) {
	for _, p := range ps {
		if matches(p, dir) && len(p) > len(longest) {
			longest = p
		}
	}
	return longest
}

func (ps patterns) contain(dir string) bool {
	p := ps.longestMatch(dir)
	return p != "" && !strings.HasPrefix(p, "!")
}

func matches(pattern, dir string) bool {
	pattern = strings.TrimPrefix(pattern, "!")
	if prefix, isTree := strings.CutSuffix(pattern, "..."); isTree {
		return strings.HasPrefix(dir+"/", prefix)
	}
	return pattern == dir
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(dir string) int {
	p := slices.Concat(layers...).longestMatch(dir)
	return slices.IndexFunc(layers, func(layer patterns) bool { return slices.Contains(layer, p) })
}

// importGraph maps each package to the packages of this module that it imports outside its tests.
type importGraph map[string][]string

func loadImports(t *testing.T) importGraph {
	graph := importGraph{}
	for _, s := range sources(t) {
		if s.isTest() {
			continue
		}
		imported := graph[s.dir]
		for _, p := range imports(s) {
			dir, isOurs := strings.CutPrefix(p, module+"/")
			if isOurs && !slices.Contains(imported, dir) {
				imported = append(imported, dir)
			}
		}
		graph[s.dir] = imported
	}
	return graph
}

// violations describes every import that points to a higher layer or breaks a ban.
func (g importGraph) violations() (found []string) {
	for _, dir := range slices.Sorted(maps.Keys(g)) {
		layer := layerOf(dir)
		if layer < 0 {
			found = append(found, dir+" is in no layer")
			continue
		}
		for _, imported := range g[dir] {
			if layerOf(imported) > layer {
				found = append(found, dir+" imports "+imported+", which is in a higher layer")
			}
		}
		for _, b := range bans {
			if !b.packages.contain(dir) || testSupport.contain(dir) {
				continue
			}
			if chain := g.bannedChain(dir, b, map[string]bool{}); chain != "" {
				found = append(found, chain+": "+b.reason)
			}
		}
	}
	return found
}

// bannedChain returns a chain of imports from dir to a banned package, or "".
func (g importGraph) bannedChain(dir string, b ban, visited map[string]bool) string {
	visited[dir] = true
	for _, imported := range g[dir] {
		if b.banned.contain(imported) {
			return dir + " imports " + imported
		}
		if b.directOnly || visited[imported] {
			continue
		}
		if chain := g.bannedChain(imported, b, visited); chain != "" {
			return dir + " imports " + chain
		}
	}
	return ""
}

func TestLayers(t *testing.T) {
	t.Parallel()
	graph := loadImports(t)
	for _, violation := range graph.violations() {
		t.Errorf("%s (see cmd/internal/dev/layers/imports_test.go)", violation)
	}
	// After a package has moved, its pattern would silently stop applying.
	all := slices.Concat(layers...)
	for _, b := range bans {
		all = slices.Concat(all, b.packages, b.banned)
	}
	dirs := slices.Collect(maps.Keys(graph))
	for _, p := range all {
		if !slices.ContainsFunc(dirs, patterns{strings.TrimPrefix(p, "!")}.contain) {
			t.Errorf("the pattern %s matches no package", p)
		}
	}
}

func TestImportViolations(t *testing.T) {
	t.Parallel()
	for chain, wantAllowed := range map[string]bool{
		"node/storage/new node/storage/blob":            true,
		"node/api/runs node/api/base":                   true,
		"node/api/runs scheduler/core":                  true,
		"cmd/coflux/internal/new node/worker consensus": true,
		"node/leader pyexec/call":                       true,
		"node/new":                                      false,
		"node/agent node/telemetry/logs consensus":      false,
		"node/agent node/api/client":                    false,
		"node/leader pyexec":                            false,
		"node/api/runs node/agent":                      false,
		"node/api/client consensus/state":               false,
		"scheduler/new consensus/atomicfile":            false,
		"scheduler scheduler/internal/rig":              false,
		"cmd/coflux/internal/runs node/api":             false,
		"cmd/coflux node/testkit/heavy":                 false,
		"cmd/internal/deploy cmd/internal/daemon":       false,
	} {
		dirs := strings.Fields(chain)
		graph := importGraph{dirs[0]: nil}
		for i, imported := range dirs[1:] {
			graph[dirs[i]] = []string{imported}
		}
		found := graph.violations()
		if isAllowed := len(found) == 0; isAllowed != wantAllowed {
			t.Errorf("%s: violations = %q, want allowed = %v", chain, found, wantAllowed)
		}
	}
}

// The table in scheduler/README.md lists the scheduler's packages, highest first.
func TestSchedulerLayers(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../../../scheduler/README.md")
	if err != nil {
		t.Fatal(err)
	}
	graph := loadImports(t)
	link := regexp.MustCompile(`\]\((\w+)\)`)
	var higher []string
	for line := range strings.Lines(string(readme)) {
		if !strings.HasPrefix(line, "| [") {
			continue
		}
		var row []string
		for _, match := range link.FindAllStringSubmatch(line, -1) {
			row = append(row, "scheduler/"+match[1])
		}
		for _, dir := range row {
			for _, imported := range graph[dir] {
				if slices.Contains(higher, imported) {
					t.Errorf("%s imports %s, which is higher in scheduler/README.md", dir, imported)
				}
			}
		}
		higher = append(higher, row...)
	}
	if !slices.Contains(higher, "scheduler/core") {
		t.Error("found no table of packages in scheduler/README.md")
	}
}
