package deploy

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// StepSource returns a Python file at the version that an attempt ran.
func StepSource(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.SourceQuery) (*apitype.StepSource, error) {
	v, run, err := runs.ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	e := run.Latest(v, number)
	if e == nil {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	if q.Attempt != 0 {
		id := state.ExecutionID{Run: run.ID, Step: number, Attempt: int(q.Attempt)}
		if e = v.Execution(id); e == nil || !run.ShowsExecution(e) {
			return nil, base.NotFound("execution", id.String())
		}
	}
	code, version := codeVersion(v, e)
	doc := &apitype.StepSource{Module: e.Module, Target: e.Target, Code: code}
	if version == nil {
		return doc, nil
	}
	candidates := bundle.Layout{}.ModuleFiles(e.Module)
	if q.File != "" {
		candidates = []string{q.File}
	}
	isCandidate := func(path string) bool { return slices.Contains(candidates, path) }
	files, err := readSource(r.Context(), s, version, isCandidate)
	moduleFiles := bundle.ParseLayout(files[bundle.LayoutFile].Text).ModuleFiles(e.Module)
	if q.File == "" && firstPresent(moduleFiles, files) != firstPresent(candidates, files) {
		candidates = moduleFiles
		files, err = readSource(r.Context(), s, version, isCandidate)
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(files, func(_ string, f bundle.SourceFile) bool { return !f.Python })
	doc.Files = slices.Sorted(maps.Keys(files))
	if doc.File = firstPresent(candidates, files); doc.File == "" {
		if q.File != "" {
			return nil, base.NotFound("Python file", q.File)
		}
		return doc, nil
	}
	text := files[doc.File].Text
	doc.Text, doc.TooLarge = string(text), text == nil
	if doc.File == firstPresent(moduleFiles, files) {
		doc.Line = definitionLine(text, e.Target)
	}
	return doc, nil
}

func firstPresent(paths []string, files map[string]bundle.SourceFile) string {
	for _, path := range paths {
		if _, exists := files[path]; exists {
			return path
		}
	}
	return ""
}

var definitionPattern = regexp.MustCompile(`(?m)^[ \t]*(?:async[ \t]+)?def[ \t]+([\pL\pN_]+)`)

// definitionLine returns the number of the first line that defines a function, or 0.
func definitionLine(text []byte, name string) int {
	for _, match := range definitionPattern.FindAllSubmatchIndex(text, -1) {
		if string(text[match[2]:match[3]]) == name {
			return 1 + bytes.Count(text[:match[0]], []byte("\n"))
		}
	}
	return 0
}

// codeVersion describes the code that e ran. The version is nil unless it is stored.
func codeVersion(v *state.View, e *state.Execution) (apitype.CodeVersion, *state.DeployedVersion) {
	switch {
	case e == nil || !e.HasStarted():
		return apitype.CodeVersion{Status: apitype.CodeNotRun}, nil
	case e.Session == state.ClientSession || state.IsSent(e.Code):
		return apitype.CodeVersion{Status: apitype.CodeSent}, nil
	case e.Code == "":
		return apitype.CodeVersion{Status: apitype.CodeNotDeployed}, nil
	}
	name, _, _ := strings.Cut(e.Code, "@")
	_, version := query.ExecutedVersion(v, e)
	if version == nil {
		return apitype.CodeVersion{Status: apitype.CodeRemoved, Deployment: name}, nil
	}
	return apitype.CodeVersion{Status: apitype.CodeStored, Deployment: name, Version: version.Number, Git: (*apitype.GitCommit)(version.Git)}, version
}

func readSource(ctx context.Context, s *base.Service, version *state.DeployedVersion, want func(path string) bool) (map[string]bundle.SourceFile, error) {
	content, _, err := s.Blobs.Open(ctx, version.BlobKey)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	files, err := bundle.ReadSource(content, want)
	if errors.As(err, new(*bundle.InvalidError)) {
		return nil, &apitype.Error{Code: core.CodeTooLarge, Message: err.Error(), Hint: "download it with 'coflux fix', or read it in Git"}
	}
	return files, err
}
