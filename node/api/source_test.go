package api

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// runVersion deploys files, in which "-> TARGET" is a link, and returns a finished run of them.
func (m *memoryNode) runVersion(w string, version int, files map[string]string) string {
	m.t.Helper()
	var archive bytes.Buffer
	tw := tar.NewWriter(&archive)
	for name, text := range files {
		header := &tar.Header{Name: name, Size: int64(len(text))}
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			header, text = &tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}, ""
		}
		if err := tw.WriteHeader(header); err != nil {
			m.t.Fatal(err)
		}
		_, _ = tw.Write([]byte(text))
	}
	_ = tw.Close()
	content := zstd.EncodeTo(nil, archive.Bytes())
	key := blob.KeyOf(content)
	if err := m.blobs.PutKey(m.t.Context(), key, bytes.NewReader(content)); err != nil {
		m.t.Fatal(err)
	}
	m.must(&deployments.Deploy{Workspace: w, Name: "shop", Expects: version - 1, BlobKey: key, Imports: []string{"m"}, Modules: []core.ModuleManifest{{Module: "m"}},
		Git: &state.GitCommit{Commit: fmt.Sprint("commit", version)}})
	session, target := fmt.Sprint("S", version), state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: m.store.View().CodeForModule(w, "m")}
	m.openSession(session, session, session, target)
	m.mu.Lock()
	m.soft.Sessions[session] = core.SoftSession{Serves: map[state.Class]bool{target.Class(w): true}}
	m.mu.Unlock()
	root := m.submit(w, "m", "flow")
	m.finish(session, root.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	return root.RunID
}

func TestSourceFollowsLayout(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	run := m.runVersion(w, 1, map[string]string{bundle.LayoutFile: `{"path":["lib"]}`, "lib/m.py": "def flow(): pass"})
	if got := doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run+"/steps/1/source", ""); !strings.Contains(got.Body.String(), "def flow") {
		t.Errorf("%d %s", got.Code, got.Body)
	}
}

func TestSourceAndCodeChanges(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	runs := "/topics/workspaces/" + w + "/runs/"
	read := func(path string, doc any) {
		t.Helper()
		got := doRequest(s, "GET", runs+path, "")
		if err := json.Unmarshal(got.Body.Bytes(), doc); err != nil || got.Code != 200 || strings.Contains(got.Body.String(), "password") {
			t.Fatalf("%s: %d %s", path, got.Code, got.Body)
		}
	}
	const module = "def flow_helper(): pass\n\nasync def flow():\n    return 1\n"
	large := strings.Repeat("#\n", bundle.MaxSourceBytes)
	first := m.runVersion(w, 1, map[string]string{"src/m.py": module, "old.py": "", "large.py": large, ".env": "password 1", "link.py": "-> .env"})
	second := m.runVersion(w, 2, map[string]string{"src/m.py": strings.Replace(module, "1", "2", 1), "new.py": "x\n", "large.py": large + "#", ".env": "password 2", "link.py": "-> .env"})
	stored := func(version int) apitype.CodeVersion {
		return apitype.CodeVersion{Status: apitype.CodeStored, Deployment: "shop", Version: version, Git: &apitype.GitCommit{Commit: fmt.Sprint("commit", version)}}
	}

	var source, tooLarge, removed, queued apitype.StepSource
	read(first+"/steps/1/source", &source)
	if diff := cmp.Diff(apitype.StepSource{Module: "m", Target: "flow", Code: stored(1), Files: []string{"large.py", "old.py", "src/m.py"}, File: "src/m.py", Text: module, Line: 3}, source); diff != "" {
		t.Error(diff)
	}
	if read(first+"/steps/1/source?file=large.py", &tooLarge); !tooLarge.TooLarge || tooLarge.Text != "" {
		t.Error("a large file was sent")
	}
	for _, path := range []string{"1/source?file=.env", "1/source?file=link.py", "1/source?file=new.py", "1/source?attempt=2", "2/source"} {
		checkRefusal(t, doRequest(s, "GET", runs+first+"/steps/"+path, ""), 404, "not_found", nil)
	}

	var changes, afterRemoval apitype.CodeChanges
	read(second+"/code_changes?beforeRunId="+first, &changes)
	if diff := cmp.Diff([]apitype.CodeChange{{Before: stored(1), After: stored(2), OtherFiles: 1, Files: []apitype.FileDiff{
		{Path: "large.py", Change: "modified", TooLarge: true},
		{Path: "new.py", Change: "added", Diff: "@@ -0,0 +1,1 @@\n+x\n"},
		{Path: "old.py", Change: "removed"},
		{Path: "src/m.py", Change: "modified", Diff: "@@ -1,4 +1,4 @@\n def flow_helper(): pass\n \n async def flow():\n-    return 1\n+    return 2\n"},
	}}}, changes.Changes); diff != "" {
		t.Error(diff)
	}

	for version := 3; version <= 7; version++ {
		m.runVersion(w, version, map[string]string{"m.py": fmt.Sprint(version)})
	}
	gone := apitype.CodeVersion{Status: apitype.CodeRemoved, Deployment: "shop"}
	read(first+"/steps/1/source", &removed)
	read(second+"/code_changes?beforeRunId="+first, &afterRemoval)
	if diff := cmp.Diff([]apitype.CodeChange{{Before: gone, After: stored(2)}}, afterRemoval.Changes); diff != "" || removed.Code != gone || removed.Text != "" {
		t.Errorf("after the version was removed: %+v\n%s", removed, diff)
	}
	if read(m.submit(w, "other", "flow").RunID+"/steps/1/source", &queued); queued.Code.Status != apitype.CodeNotRun {
		t.Errorf("a queued step has %+v", queued.Code)
	}
}
