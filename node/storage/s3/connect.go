package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// cloudTime is how long the cloud may take to give the keys of this machine. Outside of clouds, nothing may ever answer at its address.
const cloudTime = 5 * time.Second

// Open makes a client of a bucket, without a request. prefix is "" or ends with a slash. The client keeps connections and keys for the next request, so
// open a bucket once.
func Open(bucket, prefix string) (*Bucket, error) { return OpenWith(bucket, prefix, nil) }

// OpenWith is Open with variables that go before those of the environment.
func OpenWith(bucket, prefix string, given map[string]string) (*Bucket, error) {
	text := first(given["AWS_ENDPOINT_URL_S3"], given["AWS_ENDPOINT_URL"], os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com")
	endpoint, err := url.Parse(text)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("AWS_ENDPOINT_URL is no address: write it like https://s3.example.com")
	}
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("cannot reach S3 at %s: %w", endpoint.Host, err)
	}
	return open(endpoint, transport, &credentials.IAM{Client: &http.Client{Timeout: cloudTime}}, bucket, prefix, given)
}

// open is Open for a server that is reached through a transport, and a cloud that may know the keys of this machine.
func open(endpoint *url.URL, through http.RoundTripper, cloud credentials.Provider, bucket, prefix string, given map[string]string) (*Bucket, error) {
	found := credentials.New(&keys{Chain: credentials.Chain{Providers: []credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, cloud}}})
	if id := given["AWS_ACCESS_KEY_ID"]; id != "" {
		found = credentials.NewStaticV4(id, given["AWS_SECRET_ACCESS_KEY"], given["AWS_SESSION_TOKEN"])
	}
	// Some providers show an address that ends with the bucket. The name of the bucket follows anyway.
	if path := strings.TrimRight(endpoint.EscapedPath(), "/"); path != "" && path != "/"+bucket {
		through = below{through, path, found}
	}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: found, Secure: endpoint.Scheme == "https", Transport: through,
		Region: first(given["AWS_REGION"], given["AWS_DEFAULT_REGION"], os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))})
	if err != nil {
		return nil, fmt.Errorf("cannot reach S3 at %s: %w", endpoint.Host, err)
	}
	return &Bucket{client: client, keys: found, name: bucket, prefix: prefix, part: partSize}, nil
}

// first gives the first text that is not empty.
func first(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}

// lookEvery is how long requests go on without keys before they are looked for again.
const lookEvery = 30 * time.Second

// keys are looked for where other tools do. Without any, requests are not signed, which is enough to read a public bucket.
type keys struct {
	credentials.Chain
	last  credentials.Value
	again time.Time // when to look again after none were found
}

// RetrieveWithCredContext implements credentials.Provider. If the cloud does not answer for once, the last keys are used until they end.
func (k *keys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	found, err := k.Chain.RetrieveWithCredContext(cc)
	if err == nil && !found.SignerType.IsAnonymous() {
		k.last = found
		return found, nil
	}
	k.again = time.Now().Add(lookEvery)
	if time.Now().Before(k.last.Expiration) {
		return k.last, nil
	}
	return found, err
}

// IsExpired implements credentials.Provider.
func (k *keys) IsExpired() bool { return k.Chain.IsExpired() && time.Now().After(k.again) }

// below reaches a server whose address has a path, which minio-go cannot do. The path is signed, too, so the request is signed again.
type below struct {
	http.RoundTripper
	path string // escaped
	keys *credentials.Credentials
}

func (b below) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	at, err := url.ParseRequestURI(b.path + r.URL.EscapedPath())
	if err != nil {
		return nil, err
	}
	r.URL.Path, r.URL.RawPath = at.Path, at.RawPath
	// Credential=KEY/DATE/REGION/s3/aws4_request, SignedHeaders=...
	scope, _, signed := strings.Cut(r.Header.Get("Authorization"), ", ")
	if parts := strings.Split(scope, "/"); signed && len(parts) >= 5 {
		value, err := b.keys.GetWithContext(nil)
		if err != nil {
			return nil, err
		}
		r = signer.SignV4(*r, value.AccessKeyID, value.SecretAccessKey, value.SessionToken, parts[len(parts)-3])
	}
	return b.RoundTripper.RoundTrip(r)
}
