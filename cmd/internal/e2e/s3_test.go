package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// TestBackupInS3 backs up to a bucket on an S3-compatible server, and restores from it.
func TestBackupInS3(t *testing.T) {
	t.Parallel()
	slow(t)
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
	m := startMesh(t, 1)
	n, key := m.nodes[0], "id"
	s3 := func(args ...string) output {
		return runBinary(t, m.dir, []string{"COFLUX_HOST=" + n.host(), "AWS_ENDPOINT_URL=" + srv.URL, "AWS_ACCESS_KEY_ID=" + key, "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=here"},
			waitTimeout, "coflux", append([]string{"backup"}, args...)...)
	}
	expectSuccess := func(want string, args ...string) {
		t.Helper()
		if o := s3(args...); o.status != 0 || !strings.Contains(o.stdout, want) {
			t.Errorf("%v: %s", args, o)
		}
	}
	expectFailure := func(want string, args ...string) {
		t.Helper()
		if o := s3(args...); o.status == 0 || !strings.Contains(o.stderr, want) || strings.Contains(o.stderr, "goroutine") {
			t.Errorf("%v: %s", args, o)
		}
	}
	first := m.submit(n, "single", strings.Repeat("v", 20_000), "")
	m.awaitValue(n, first)
	expectSuccess("Saved s3://saved/one.backup.", "save", "s3://saved/one.backup")
	second := m.submit(n, "parent", "second", "")
	m.value(n, second)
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
	n.hardKill()

	restoredMesh := newMesh(t)
	expectSuccess("Restored into ", "restore", "s3://saved/two.backup", "s3://saved/one.backup", "--data-dir", filepath.Join(restoredMesh.dir, "n1"))
	restored := restoredMesh.add("--repo", "flows")
	restoredMesh.ready()
	if got := compact(restoredMesh.value(restored, second)); got != `["second","second.1"]` {
		t.Errorf("%s", got)
	}
	restored.expectCLI(strings.Repeat("v", 1000), "runs", "result", first)
}

// awaitValue waits for a run to finish with any value.
func (m *mesh) awaitValue(n *node, run string) {
	m.t.Helper()
	if r, err := m.result(n, run, waitTimeout); err != nil || !r.OK() {
		m.t.Fatalf("run %s: %+v %v", run, r, err)
	}
}

// TestValuesInS3 checks that a value is stored in a bucket, and read from there by a node that has
// lost its own copy.
func TestValuesInS3(t *testing.T) {
	slow(t)
	t.Parallel()
	store := s3mem.New()
	if err := store.CreateBucket("values"); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(gofakes3.New(store).Server())
	defer srv.Close()
	m := newMesh(t)
	n := m.add("--repo", "flows", "--blob-store", "s3://values/of")
	m.ready()
	text := strings.Repeat("v", 20_000)
	run := m.submit(n, "single", text, "")
	m.awaitValue(n, run)
	n.gracefulStop()
	n.env = append(n.env, "AWS_ENDPOINT_URL="+srv.URL, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=here")
	n.start()
	m.ready()
	await(t, waitTimeout, func() string { // the upload happens soon after the node starts
		list, err := store.ListBucket("values", nil, gofakes3.ListBucketPage{})
		if err != nil || len(list.Contents) == 0 || !strings.HasPrefix(list.Contents[0].Key, "of/") {
			return fmt.Sprintf("the value has not been uploaded to the bucket: %v", err)
		}
		return ""
	})
	n.hardKill()
	if err := os.RemoveAll(filepath.Join(n.dir, "blobs")); err != nil {
		t.Fatal(err)
	}
	n.start()
	m.ready()
	n.expectCLI(text[:1000], "runs", "result", run)
}
