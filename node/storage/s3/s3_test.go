package s3

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// startServer starts a fake S3 server that passes each request to check first. If check returns
// false, it has written the response.
func startServer(t *testing.T, check func(http.ResponseWriter, *http.Request) bool, options ...gofakes3.Option) (*httptest.Server, *s3mem.Backend) {
	t.Helper()
	store := s3mem.New()
	if err := store.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	fake := gofakes3.New(store, options...).Server()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if check(w, r) {
			fake.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(srv.Close)
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "here"} {
		t.Setenv(name, value)
	}
	return srv, store
}

// connect opens a bucket at a URL. All connections go to the fake server, regardless of the URL.
func connect(t *testing.T, srv *httptest.Server, endpointURL, bucket string, cloud credentials.Provider) *Bucket {
	t.Helper()
	endpoint, err := url.Parse(endpointURL)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", srv.Listener.Addr().String())
	}}
	t.Cleanup(transport.CloseIdleConnections)
	b, err := open(endpoint, transport, cloud, bucket, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func allowAll(http.ResponseWriter, *http.Request) bool { return true }

func read(t *testing.T, b *Bucket, key string) ([]byte, error) {
	t.Helper()
	r, err := b.Get(t.Context(), key)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

// brokenReader fails after a number of bytes.
type brokenReader struct{ remaining int }

var errBroken = errors.New("read failed")

func (b *brokenReader) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		return 0, errBroken
	}
	n := min(len(p), b.remaining)
	b.remaining -= n
	return n, nil
}

// Google accepts a chunked request with a version 4 signature only if it declares the content
// length. Multipart uploads work as on Amazon. Deleting a missing object is an error.
// https://cloud.google.com/storage/docs/xml-api/put-object,
// https://cloud.google.com/storage/docs/multipart-uploads
func TestGoogle(t *testing.T) {
	srv, store := startServer(t, func(w http.ResponseWriter, r *http.Request) bool {
		if len(r.TransferEncoding) > 0 && r.Header.Get("x-amz-decoded-content-length") == "" {
			http.Error(w, "<Error><Code>MissingContentLength</Code><Message>x-amz-decoded-content-length is missing</Message></Error>", http.StatusLengthRequired)
			return false
		}
		if r.Method == http.MethodDelete && r.URL.Path == "/none" {
			http.Error(w, "<Error><Code>NoSuchKey</Code><Message>The specified key does not exist.</Message></Error>", http.StatusNotFound)
			return false
		}
		return true
	}, gofakes3.WithHostBucket(true))
	b := connect(t, srv, "http://storage.googleapis.com", "bucket", &credentials.EnvAWS{})
	const part = 1 << 10
	b.partSize = part
	for _, length := range []int{0, 1, part - 1, part, part + 1, 2 * part} {
		content := bytes.Repeat([]byte("0123456789abcde\n"), length/16+1)[:length]
		for _, size := range []int64{-1, int64(length)} {
			key := fmt.Sprint(length, "/", size)
			if err := b.Put(t.Context(), key, size, struct{ io.Reader }{bytes.NewReader(content)}); err != nil {
				t.Errorf("%s: %v", key, err)
			} else if got, err := read(t, b, key); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%s: %d bytes were read back, %v", key, len(got), err)
			}
		}
	}
	for _, length := range []int{0, 1, part, 2*part + 1} {
		if err := b.Put(t.Context(), "broken", -1, &brokenReader{length}); !errors.Is(err, errBroken) {
			t.Errorf("%d bytes and then an error: %v", length, err)
		}
	}
	for _, length := range []int64{0, 5, part, part + 5} {
		for _, size := range []int64{length + 1, part + 9} {
			if err := b.Put(t.Context(), "broken", size, io.LimitReader(&brokenReader{int(length)}, length)); err == nil {
				t.Errorf("an object with %d of %d bytes was written", length, size)
			}
		}
	}
	if err := b.Remove(t.Context(), "none"); err != nil {
		t.Error(err)
	}
	if o, err := store.HeadObject("bucket", "broken"); err == nil {
		t.Errorf("a failed upload left %+v", o)
	}
}

// The path of the endpoint URL precedes the bucket name and is included in the signature, as in
// other tools.
func TestEndpointWithPath(t *testing.T) {
	const prefix = "/storage/v1/s3 ü"
	srv, store := startServer(t, func(w http.ResponseWriter, r *http.Request) bool {
		if want := signature(r, "secret"); !strings.HasSuffix(r.Header.Get("Authorization"), "Signature="+want) {
			t.Errorf("%s %s has a wrong signature: %s, want %s", r.Method, r.URL, r.Header.Get("Authorization"), want)
		}
		path, found := strings.CutPrefix(r.URL.Path, prefix)
		if r.URL.Path, r.URL.RawPath = path, ""; !found {
			http.NotFound(w, r)
		}
		return found
	})
	b := connect(t, srv, srv.URL+"/storage/v1/s3%20%C3%BC/", "bucket", &credentials.EnvAWS{})
	if err := b.Put(t.Context(), "a b/ü+%2F", -1, strings.NewReader("text")); err != nil {
		t.Fatal(err)
	}
	if got, err := read(t, b, "a b/ü+%2F"); string(got) != "text" || err != nil {
		t.Errorf("%q %v", got, err)
	}
	for o, err := range b.Keys(t.Context()) {
		if o.Key != "a b/ü+%2F" || err != nil {
			t.Errorf("%+v %v", o, err)
		}
	}
	if o, err := store.HeadObject("bucket", "a b/ü+%2F"); err != nil || o.Size != 4 {
		t.Errorf("%+v %v", o, err)
	}
}

// signature computes the signature of a request as the server does, from the headers that the
// client signed. https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html
func signature(r *http.Request, secret string) string {
	_, scope, _ := strings.Cut(r.Header.Get("Authorization"), "/") // DATE/REGION/s3/aws4_request, SignedHeaders=A;B, Signature=...
	scope, names, _ := strings.Cut(scope, ", SignedHeaders=")
	names, _, _ = strings.Cut(names, ",")
	query := strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20")
	canonical := r.Method + "\n" + r.URL.EscapedPath() + "\n" + query + "\n"
	for name := range strings.SplitSeq(names, ";") {
		value := r.Header.Get(name)
		if name == "host" {
			value = r.Host
		}
		canonical += name + ":" + value + "\n"
	}
	canonical += "\n" + names + "\n" + r.Header.Get("X-Amz-Content-Sha256")
	key := []byte("AWS4" + secret)
	for component := range strings.SplitSeq(scope, "/") {
		key = hash(key, component)
	}
	sum := sha256.Sum256([]byte(canonical))
	return hex.EncodeToString(hash(key, "AWS4-HMAC-SHA256\n"+r.Header.Get("X-Amz-Date")+"\n"+scope+"\n"+hex.EncodeToString(sum[:])))
}

func hash(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Some providers display a bucket's URL instead of the server's endpoint, so the endpoint may
// already include the bucket name.
func TestEndpointIncludesBucket(t *testing.T) {
	srv, store := startServer(t, allowAll)
	if err := connect(t, srv, srv.URL+"/bucket", "bucket", &credentials.EnvAWS{}).Put(t.Context(), "key", -1, strings.NewReader("text")); err != nil {
		t.Fatal(err)
	}
	if _, err := store.HeadObject("bucket", "key"); err != nil {
		t.Error(err)
	}
}

// A missing object is not an error, but a missing bucket is.
func TestMissingObjectAndBucket(t *testing.T) {
	srv, _ := startServer(t, allowAll)
	b, missingBucket := connect(t, srv, srv.URL, "bucket", &credentials.EnvAWS{}), connect(t, srv, srv.URL, "nowhere", &credentials.EnvAWS{})
	if exists, err := b.Has(t.Context(), "key"); exists || err != nil {
		t.Error(exists, err)
	}
	if _, err := b.Get(t.Context(), "key"); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	if exists, err := missingBucket.Has(t.Context(), "key"); exists || err == nil || !strings.Contains(err.Error(), "NoSuchBucket") {
		t.Error(exists, err)
	}
	if _, err := missingBucket.Get(t.Context(), "key"); err == nil || errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
}

// Credentials that may write but not list get 403 for a missing object.
// https://docs.aws.amazon.com/AmazonS3/latest/API/API_HeadObject.html
func TestRefused(t *testing.T) {
	srv, store := startServer(t, func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPut {
			w.WriteHeader(http.StatusForbidden)
		}
		return r.Method == http.MethodPut
	})
	b := connect(t, srv, srv.URL, "bucket", &credentials.EnvAWS{})
	if exists, err := b.Has(t.Context(), "key"); exists || !errors.Is(err, fs.ErrPermission) {
		t.Error(exists, err)
	}
	if _, err := b.Get(t.Context(), "key"); !errors.Is(err, fs.ErrPermission) {
		t.Error(err)
	}
	if err := b.Put(t.Context(), "key", -1, strings.NewReader("text")); err != nil {
		t.Error(err)
	}
	if _, err := store.HeadObject("bucket", "key"); err != nil {
		t.Error(err)
	}
}

// If no cloud credential service responds, the delay occurs once instead of on every request, and
// the error states the reason.
func TestWithoutCredentials(t *testing.T) {
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never responds
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	srv, _ := startServer(t, func(w http.ResponseWriter, r *http.Request) bool {
		w.WriteHeader(http.StatusForbidden)
		return false
	})
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY", "AWS_SECRET_KEY"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", t.TempDir()+"/none")
	provider := &countingProvider{Provider: &credentials.IAM{Endpoint: "http://" + unresponsive.Addr().String(), Client: &http.Client{Timeout: 50 * time.Millisecond}}}
	b := connect(t, srv, srv.URL, "bucket", provider)
	for range 3 {
		if _, err := b.Has(t.Context(), "key"); err == nil || !strings.Contains(err.Error(), "No credentials were found") {
			t.Error(err)
		}
	}
	if provider.calls != 1 {
		t.Errorf("the credential provider was called %d times", provider.calls)
	}
}

// countingProvider counts the requests for credentials.
type countingProvider struct {
	credentials.Provider
	mu    sync.Mutex
	calls int
}

func (c *countingProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	c.mu.Lock()
	c.calls++
	c.mu.Unlock()
	return c.Provider.RetrieveWithCredContext(cc)
}

// If the cloud's credential service does not respond to a refresh, credentials that are still valid
// are used.
func TestValidCredentialsSurviveFailedRefresh(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY", "AWS_SECRET_KEY"} {
		t.Setenv(name, "")
	}
	cloud := &oneShotProvider{}
	creds := credentials.New(&credentialChain{Chain: credentials.Chain{Providers: []credentials.Provider{cloud}}})
	for range 3 {
		if v, err := creds.GetWithContext(nil); v.AccessKeyID != "id" || err != nil {
			t.Errorf("%+v %v", v, err)
		}
	}
	if cloud.calls != 2 {
		t.Errorf("the credential provider was called %d times", cloud.calls)
	}
}

// oneShotProvider returns credentials that need an immediate refresh, and fails on later calls.
type oneShotProvider struct{ calls int }

func (o *oneShotProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	if o.calls++; o.calls > 1 {
		return credentials.Value{}, errors.New("no response")
	}
	return credentials.Value{AccessKeyID: "id", SecretAccessKey: "secret", Expiration: time.Now().Add(time.Hour)}, nil
}
func (o *oneShotProvider) Retrieve() (credentials.Value, error) {
	return o.RetrieveWithCredContext(nil)
}
func (o *oneShotProvider) IsExpired() bool { return true }

// An isolated bucket signs with the given key or with none, never with that of the environment.
func TestIsolatedBucket(t *testing.T) {
	signatures := make(chan string, 10)
	srv, _ := startServer(t, func(_ http.ResponseWriter, r *http.Request) bool {
		signatures <- r.Header.Get("Authorization")
		return true
	})
	for _, key := range []string{"", "own"} {
		secrets := map[string]string{
			"AWS_ENDPOINT_URL_S3":   srv.URL,
			"AWS_ACCESS_KEY_ID":     key,
			"AWS_SECRET_ACCESS_KEY": key,
		}
		b, err := OpenIsolated("bucket", "", secrets)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = b.Has(t.Context(), "key") // only the request matters
		for range max(len(signatures), 1) {
			if got := <-signatures; (got == "") != (key == "") || strings.Contains(got, "Credential=id/") {
				t.Errorf("with the key %q, the request has the signature %q", key, got)
			}
		}
	}
}
