//go:build e2e

package compat

import (
	"encoding/json"
	"maps"
	"net/http"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// captureStdout returns a program's stdout, or "" if the program fails.
func captureStdout(program string, args ...string) string {
	cmd := exec.Command(program, args...)
	cmd.Env = e2e.Environment()
	out, err := cmd.Output()
	if err != nil {
		return ""
	}
	return string(out)
}

// commandSurface lists the commands of coflux with their flags, as its help shows them.
func commandSurface(t *testing.T, p programs) contract.Transcript {
	t.Helper()
	overview, globals, ok := strings.Cut(captureStdout(p.client(), "help", "all"), "\nGlobal flags:")
	if !ok {
		t.Fatalf("cannot parse the help output of coflux:\n%s", overview)
	}
	surface := contract.Transcript{{Name: "coflux", Properties: contract.FlagsInHelp(globals)}}
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z][a-z.-]*(?: [a-z-]+)?) +[A-Z][a-z]`).FindAllStringSubmatch(overview, -1) {
		if _, listed := surface.Lookup("coflux " + m[1]); listed { // common commands appear twice
			continue
		}
		commandHelp, _, ok := strings.Cut(captureStdout(p.client(), append([]string{"help"}, strings.Fields(m[1])...)...), "\nGlobal flags:")
		if !ok {
			t.Fatalf("cannot parse the help output of coflux %s:\n%s", m[1], commandHelp)
		}
		surface = append(surface, contract.Entry{Name: "coflux " + m[1], Properties: contract.FlagsInHelp(commandHelp)})
	}
	return surface
}

// nodeSurface lists the flags of coflux-node, and those of the subcommands that its help mentions.
func nodeSurface(t *testing.T, p programs) contract.Transcript {
	t.Helper()
	text := captureStdout(p.node(), "--help")
	if text == "" {
		t.Fatal("coflux-node --help failed")
	}
	surface := contract.Transcript{{Name: "coflux-node", Properties: contract.FlagsInHelp(text)}}
	names := regexp.MustCompile(`'coflux-node [a-z][a-z-]*`).FindAllString(text, -1)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		surface = append(surface, contract.Entry{Name: name[1:], Properties: contract.FlagsInHelp(captureStdout(p.node(), strings.Fields(name)[1], "--help"))})
	}
	return surface
}

// pythonSurface lists the public names of the Python package with their parameters.
func pythonSurface(t *testing.T, p programs) contract.Transcript {
	t.Helper()
	cmd := exec.Command("python3", "-B", e2e.Testdata("contract", "surface.py"))
	cmd.Env = append(e2e.Environment(), "PYTHONPATH="+p.sdk())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("surface.py: %v\n%s", err, out)
	}
	surface, err := contract.Parse(string(out))
	if err != nil {
		t.Fatal(err)
	}
	return surface
}

// openAPI holds the parts of openapi.json that describe requests.
type openAPI struct {
	Paths map[string]map[string]struct {
		Parameters  []struct{ In, Name string }
		RequestBody struct {
			Content map[string]struct{ Schema openAPISchema }
		}
	}
	Components struct{ Schemas map[string]openAPISchema }
}

type openAPISchema struct {
	Ref        string `json:"$ref"`
	Properties map[string]openAPISchema
}

// routeSurface lists the routes that the node serves, with the query parameters and request fields
// from its OpenAPI document.
func (s *scenario) routeSurface() (surface contract.Transcript) {
	s.T.Helper()
	var served openAPI
	s.must(json.Unmarshal([]byte(s.send("GET /openapi.json", "").stdout), &served))
	parameter := regexp.MustCompile(`\{\w+\}`)
	for _, route := range slices.Sorted(maps.Keys(served.Paths)) {
		// No route accepts PATCH, and the refusal lists the allowed methods.
		r := s.send("PATCH "+parameter.ReplaceAllString(route, "x"), "")
		if r.status != http.StatusMethodNotAllowed || !json.Valid([]byte(r.stdout)) {
			continue
		}
		for method := range strings.SplitSeq(r.header.Get("Allow"), ", ") {
			operation, properties := served.Paths[route][strings.ToLower(method)], contract.Properties{}
			for _, p := range operation.Parameters {
				if p.In == "query" {
					properties[p.Name] = "query"
				}
			}
			for name := range served.Components.Schemas[path.Base(operation.RequestBody.Content["application/json"].Schema.Ref)].Properties {
				properties[name] = "body"
			}
			if method != http.MethodHead {
				surface = append(surface, contract.Entry{Name: method + " " + parameter.ReplaceAllString(route, "*"), Properties: properties})
			}
		}
	}
	return surface
}
