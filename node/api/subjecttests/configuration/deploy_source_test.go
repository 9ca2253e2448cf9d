package configuration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/google/go-cmp/cmp"
)

func TestSourceFollowsLayout(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	run := m.RunVersion(w, 1, map[string]string{bundle.LayoutFile: `{"path":["lib"]}`, "lib/m.py": "def flow(): pass"})
	if got := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run+"/steps/1/source", ""); !strings.Contains(got.Body.String(), "def flow") {
		t.Errorf("%d %s", got.Code, got.Body)
	}
}

func TestSourceAndCodeChanges(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	runs := "/topics/workspaces/" + w + "/runs/"
	read := func(path string, doc any) {
		t.Helper()
		got := apitest.DoRequest(s, "GET", runs+path, "")
		if err := json.Unmarshal(got.Body.Bytes(), doc); err != nil || got.Code != 200 || strings.Contains(got.Body.String(), "password") {
			t.Fatalf("%s: %d %s", path, got.Code, got.Body)
		}
	}
	const module = "def flow_helper(): pass\n\nasync def flow():\n    return 1\n"
	large := strings.Repeat("#\n", bundle.MaxSourceBytes)
	first := m.RunVersion(w, 1, map[string]string{"src/m.py": module, "old.py": "", "large.py": large, ".env": "password 1", "link.py": "-> .env"})
	second := m.RunVersion(w, 2, map[string]string{"src/m.py": strings.Replace(module, "1", "2", 1), "new.py": "x\n", "large.py": large + "#", ".env": "password 2", "link.py": "-> .env"})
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
		apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", runs+first+"/steps/"+path, ""), 404, "not_found", nil)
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
		m.RunVersion(w, version, map[string]string{"m.py": fmt.Sprint(version)})
	}
	gone := apitype.CodeVersion{Status: apitype.CodeRemoved, Deployment: "shop"}
	read(first+"/steps/1/source", &removed)
	read(second+"/code_changes?beforeRunId="+first, &afterRemoval)
	if diff := cmp.Diff([]apitype.CodeChange{{Before: gone, After: stored(2)}}, afterRemoval.Changes); diff != "" || removed.Code != gone || removed.Text != "" {
		t.Errorf("after the version was removed: %+v\n%s", removed, diff)
	}
	if read(m.Submit(w, "other", "flow").RunID+"/steps/1/source", &queued); queued.Code.Status != apitype.CodeNotRun {
		t.Errorf("a queued step has %+v", queued.Code)
	}
}
