//go:build e2e

package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// TestBackupInS3 backs up to a bucket on an S3-compatible server, and restores from it.
func TestBackupInS3(t *testing.T) {
	t.Parallel()
	store := s3mem.New()
	if err := store.CreateBucket("saved"); err != nil {
		t.Fatal(err)
	}
	s3Handler := gofakes3.New(store).Server()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "=writer/") && r.Method != http.MethodPut { // Amazon's response for keys without list permission
			w.WriteHeader(http.StatusForbidden)
			return
		}
		s3Handler.ServeHTTP(w, r)
	}))
	defer srv.Close()
	m := e2e.StartMesh(t, 1)
	n, key := m.Nodes[0], "id"
	s3 := func(args ...string) e2e.Output {
		return e2e.RunBinary(t, m.Dir, []string{"COFLUX_HOST=" + n.Host(), "AWS_ENDPOINT_URL=" + srv.URL, "AWS_ACCESS_KEY_ID=" + key, "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=here"},
			e2e.WaitTimeout, "coflux", append([]string{"backup"}, args...)...)
	}
	expectSuccess := func(want string, args ...string) {
		t.Helper()
		if o := s3(args...); o.Status != 0 || !strings.Contains(o.Stdout, want) {
			t.Errorf("%v: %s", args, o)
		}
	}
	expectFailure := func(want string, args ...string) {
		t.Helper()
		if o := s3(args...); o.Status == 0 || !strings.Contains(o.Stderr, want) || strings.Contains(o.Stderr, "goroutine") {
			t.Errorf("%v: %s", args, o)
		}
	}
	first := m.Submit(n, "single", strings.Repeat("v", 20_000), "")
	m.AwaitValue(n, first)
	expectSuccess("Saved s3://saved/one.backup.", "save", "s3://saved/one.backup")
	second := m.Submit(n, "parent", "second", "")
	m.Value(n, second)
	expectSuccess("(one.backup)", "save", "s3://saved/two.backup", "--base", "s3://saved/one.backup")
	expectSuccess("Based on: ", "inspect", "s3://saved/two.backup")
	expectFailure("already exists", "save", "s3://saved/one.backup")
	expectFailure("cannot read s3://saved/none: ", "inspect", "s3://saved/none")
	expectFailure("does not name an object", "save", "s3://saved")
	expectFailure("cannot check for s3://nowhere/x: ", "save", "s3://nowhere/x")
	expectFailure("cannot write s3://nowhere/x: ", "save", "s3://nowhere/x", "--force")
	key = "writer"
	expectFailure("use --force to write without checking", "save", "s3://saved/three.backup")
	expectSuccess("Saved s3://saved/three.backup.", "save", "s3://saved/three.backup", "--force")
	key = "id"
	n.HardKill()

	restoredMesh := e2e.NewMesh(t)
	expectSuccess("Restored into ", "restore", "s3://saved/two.backup", "s3://saved/one.backup", "--data-dir", filepath.Join(restoredMesh.Dir, "n1"))
	restored := restoredMesh.Add("--repo", "flows")
	restoredMesh.Ready()
	if got := e2e.Compact(restoredMesh.Value(restored, second)); got != `["second","second.1"]` {
		t.Errorf("%s", got)
	}
	restored.ExpectCLI(strings.Repeat("v", 1000), "runs", "result", first)
}

// TestValuesInS3 checks that a value is stored in a bucket, and read from there by a node that has
// lost its own copy.
func TestValuesInS3(t *testing.T) {
	t.Parallel()
	store := s3mem.New()
	if err := store.CreateBucket("values"); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(gofakes3.New(store).Server())
	defer srv.Close()
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows", "--blob-store", "s3://values/of")
	m.Ready()
	text := strings.Repeat("v", 20_000)
	run := m.Submit(n, "single", text, "")
	m.AwaitValue(n, run)
	n.GracefulStop()
	n.Env = append(n.Env, "AWS_ENDPOINT_URL="+srv.URL, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=here")
	n.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string { // the upload happens soon after the node starts
		list, err := store.ListBucket("values", nil, gofakes3.ListBucketPage{})
		if err != nil || len(list.Contents) == 0 || !strings.HasPrefix(list.Contents[0].Key, "of/") {
			return fmt.Sprintf("the value has not been uploaded to the bucket: %v", err)
		}
		return ""
	})
	n.HardKill()
	if err := os.RemoveAll(filepath.Join(n.Dir, "blobs")); err != nil {
		t.Fatal(err)
	}
	n.Start()
	m.Ready()
	n.ExpectCLI(text[:1000], "runs", "result", run)
}
