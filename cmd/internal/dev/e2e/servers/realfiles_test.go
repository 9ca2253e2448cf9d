//go:build e2e

package servers

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// startSSH starts an SSH server for the current user. It returns a configuration file for clients,
// in which the server is called "files".
func startSSH(t *testing.T, sshd, keygen string) string {
	t.Helper()
	s := newRealServer(t)
	s.prefix = nil // the user "nobody" has no shell to run rsync in
	account, err := user.Current()
	s.must(err)
	if os.Geteuid() == 0 {
		sandbox.RequireRoot(t)
		s.must(os.MkdirAll("/run/sshd", 0o755)) // normally created by Debian's service
	}
	for _, key := range []string{"host", "client"} {
		s.run(keygen, "-q", "-t", "ed25519", "-N", "", "-f", key)
	}
	s.start(syscall.SIGTERM, sshd, "-D", "-e", "-f", s.write("sshd_config", fmt.Sprintf(`
ListenAddress 127.0.0.1:%[2]d
HostKey %[1]s/host
AuthorizedKeysFile %[1]s/client.pub
AuthenticationMethods publickey
PidFile none
StrictModes no
Subsystem sftp internal-sftp
`, s.dir, s.port)))
	return s.write("ssh_config", fmt.Sprintf(`
Host files
HostName 127.0.0.1
Port %[2]d
User %[3]s
IdentityFile %[1]s/client
IdentityAgent none
UserKnownHostsFile %[1]s/known_hosts
StrictHostKeyChecking accept-new
BatchMode yes
`, s.dir, s.port, account.Username))
}

// A finished export gets one run with all its parts, even though these programs copy its marker
// file before some of the parts.
func TestMarkerFileWithRsyncAndSCP(t *testing.T) {
	t.Parallel()
	rsync, scp, ssh := realProgram(t, "rsync"), realProgram(t, "scp"), realProgram(t, "ssh")
	config := startSSH(t, realProgram(t, "sshd"), realProgram(t, "ssh-keygen"))
	m := e2e.NewMesh(t)
	source, drop := filepath.Join(m.Dir, "source"), filepath.Join(m.Dir, "drop")
	for _, dir := range []string{source + "/day=1", source + "/day=2", drop} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for i, name := range []string{"part-0.json", "part-1.json", "part-2.json", "day=1/part-0.json", "day=1/part-1.json", "day=2/part-0.json", "_SUCCESS"} {
		path, modTime := filepath.Join(source, name), time.Now().Add(time.Duration(i-60)*time.Minute)
		content := bytes.Repeat([]byte{'0' + byte(i)}, 200_000)
		if name == "_SUCCESS" {
			content = nil
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, modTime, modTime); err != nil {
			t.Fatal(err)
		}
	}
	m.Write("exports.py", fmt.Sprintf(`
from pathlib import Path
from coflux import new_files, workflow

DROP = Path(%q)

@workflow(on=new_files(DROP / "**/*.json", marker="_SUCCESS", batch=True, every=1))
def export(parts: list[Path]):
    copies = "+".join(sorted({part.relative_to(DROP).parts[0] for part in parts}))
    return f"{copies}: {len(parts)} parts, {sum(part.stat().st_size for part in parts)} bytes"
`, drop))
	m.Add("--repo", "exports")
	m.Ready()
	runs := &runOutcomes{m: m}
	runs.expectNoMore("exports/export")

	// Each copy is throttled to about a second per part, so that polls see it in progress.
	for name, argv := range map[string][]string{
		"archive":   {rsync, "-a", "--bwlimit=200", source + "/", drop + "/archive/"},
		"recursive": {rsync, "-r", "--bwlimit=200", "-e", ssh + " -F " + config, source + "/", "files:" + drop + "/recursive/"},
		"scp":       {scp, "-F", config, "-r", "-l", "1600", source, "files:" + drop + "/scp"},
	} {
		runProgram(t, m.Dir, argv...)
		runs.want = append(runs.want, `export "`+name+`: 6 parts, 1200000 bytes"`)
	}
	runs.expect()
	runs.expectNoMore("exports/export")
}

const seaweedKey, seaweedSecret = "the-key-id", "the-secret-key"

// startSeaweed starts SeaweedFS with the given buckets, and returns a client for its S3 gateway.
func startSeaweed(t *testing.T, weed string, buckets ...string) *minio.Client {
	t.Helper()
	s := newRealServer(t)
	s.prefix = nil // the user "nobody" may be unable to access the program
	identities := s.write("s3.json", fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, seaweedKey, seaweedSecret))
	argv := []string{weed, "server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=16", "-volume.max=100", "-volume.minFreeSpace=0", "-filer.localSocket=" + s.dir + "/filer.sock",
		"-s3", "-s3.config=" + identities, "-s3.port.iceberg=0", "-s3.localSocket=" + s.dir + "/s3.sock"}
	for name, port := range map[string]int{"s3": s.port, "master": e2e.FreePorts(t), "volume": e2e.FreePorts(t), "filer": e2e.FreePorts(t)} {
		argv = append(argv, fmt.Sprintf("-%s.port=%d", name, port), fmt.Sprintf("-%s.port.grpc=%d", name, port+1))
	}
	s.start(syscall.SIGKILL, argv...)
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	store, err := minio.New("127.0.0.1:"+strconv.Itoa(s.port), &minio.Options{
		Creds: credentials.NewStaticV4(seaweedKey, seaweedSecret, ""), Region: "us-east-1", Transport: transport})
	s.must(err)
	for _, bucket := range buckets {
		s.must(store.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}))
	}
	return store
}

func TestFileTriggersOnSeaweedFS(t *testing.T) {
	t.Parallel()
	store := startSeaweed(t, realProgram(t, "weed"), "overwritten", "folders", "archived")
	put := func(bucket, key, content string) {
		if _, err := store.PutObject(t.Context(), bucket, key, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{}); err != nil {
			t.Errorf("put %s/%s: %v", bucket, key, err)
		}
	}
	for _, key := range []string{"daily/a.csv", "daily/b.csv", "daily/old/c.csv", "daily-backup/d.csv", "daily.csv"} {
		put("folders", key, key)
	}
	put("archived", "today.csv", "1")
	var writers sync.WaitGroup
	for year := range 5 {
		writers.Go(func() {
			for i := range 500 {
				put("archived", fmt.Sprintf("archive/%d/%d.csv", year, i), "")
			}
		})
	}
	writers.Wait()

	// The node reaches the gateway through a proxy, which counts the list requests for the bucket
	// "archived". In the bucket "overwritten", the proxy writes an object just before the first
	// list request, and overwrites it just after.
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: store.EndpointURL().Host})
	forward.Transport = transport
	modTime := func() int64 {
		object, _ := store.StatObject(t.Context(), "overwritten", "balance.csv", minio.StatObjectOptions{})
		return object.LastModified.Unix()
	}
	var listings atomic.Int64
	var overwritten atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		bucket, isList := strings.Trim(r.URL.Path, "/"), r.URL.Query().Has("list-type")
		if isList && bucket == "archived" {
			listings.Add(1)
		}
		if !isList || bucket != "overwritten" || overwritten.Swap(true) {
			forward.ServeHTTP(w, r)
			return
		}
		for t.Context().Err() == nil {
			listing := httptest.NewRecorder()
			put(bucket, "balance.csv", "day 1")
			first := modTime()
			forward.ServeHTTP(listing, r)
			if put(bucket, "balance.csv", "day 2"); modTime() == first {
				_, _ = listing.Body.WriteTo(w)
				return
			}
		}
	}))
	defer proxy.Close()

	m := e2e.NewMesh(t)
	m.Write("buckets.py", `
from coflux import File, new_files, workflow

SECRETS = ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]

@workflow(on=new_files("s3://overwritten/*.csv", every=1), secrets=SECRETS)
def balance(url: str):
    return url

@workflow(on=new_files("s3://folders/daily", every=1), secrets=SECRETS)
def daily(file: File):
    return file.read_text()

@workflow(on=new_files("s3://archived/*.csv", every=1), secrets=SECRETS)
def today(url: str):
    return url
`)
	n := m.Add("--repo", "buckets", "--pause-schedules")
	m.Ready()
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": proxy.URL, "AWS_ACCESS_KEY_ID": seaweedKey, "AWS_SECRET_ACCESS_KEY": seaweedSecret} {
		if err := n.Client.SetSecret(t.Context(), m.Workspace, name, value); err != nil {
			t.Fatal(err)
		}
	}

	n.ExpectCLI(`(?s)would start 1 run.*today\.csv`, "triggers", "test", "today")
	if got := listings.Load(); got != 1 {
		t.Errorf("a poll of s3://archived/*.csv took %d list requests, want 1", got)
	}
	n.ExpectCLI("", "triggers", "resume", "daily")
	n.ExpectCLI("", "triggers", "resume", "balance")
	runs := &runOutcomes{m: m}
	runs.expect(`daily "daily/a.csv"`, `daily "daily/b.csv"`, `balance "s3://overwritten/balance.csv"`, `balance "s3://overwritten/balance.csv"`)
	runs.expectNoMore("buckets/balance")
}
