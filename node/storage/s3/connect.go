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

// metadataTimeout is how long the cloud's metadata service may take to return this machine's
// credentials. Outside a cloud, its address may never respond.
const metadataTimeout = 5 * time.Second

// Open returns a client for a bucket, without sending a request. prefix is "" or ends with a slash.
// The client reuses connections and credentials across requests, so a bucket should be opened only
// once.
func Open(bucket, prefix string) (*Bucket, error) { return OpenWith(bucket, prefix, nil) }

// OpenWith is like Open, but the variables in overrides take precedence over the environment.
func OpenWith(bucket, prefix string, overrides map[string]string) (*Bucket, error) {
	return openAtEndpoint(&credentials.IAM{Client: &http.Client{Timeout: metadataTimeout}}, bucket, prefix, overrides)
}

// OpenIsolated is like OpenWith, but never uses this machine's credentials. Requests are unsigned unless
// overrides has a key.
func OpenIsolated(bucket, prefix string, overrides map[string]string) (*Bucket, error) {
	return openAtEndpoint(nil, bucket, prefix, overrides)
}

func openAtEndpoint(cloud credentials.Provider, bucket, prefix string, overrides map[string]string) (*Bucket, error) {
	rawURL := firstNonEmpty(overrides["AWS_ENDPOINT_URL_S3"], overrides["AWS_ENDPOINT_URL"], os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com")
	endpoint, err := url.Parse(rawURL)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("AWS_ENDPOINT_URL is not a valid URL: use a URL such as https://s3.example.com")
	}
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("cannot reach S3 at %s: %w", endpoint.Host, err)
	}
	return open(endpoint, transport, cloud, bucket, prefix, overrides)
}

// open is like Open, with an explicit transport and an explicit provider of this machine's cloud
// credentials. If that is nil, no credentials of this machine are used.
func open(endpoint *url.URL, transport http.RoundTripper, cloud credentials.Provider, bucket, prefix string, overrides map[string]string) (*Bucket, error) {
	creds := credentials.New(&credentialChain{Chain: credentials.Chain{Providers: []credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, cloud}}})
	if id := overrides["AWS_ACCESS_KEY_ID"]; id != "" || cloud == nil {
		creds = credentials.NewStaticV4(id, overrides["AWS_SECRET_ACCESS_KEY"], overrides["AWS_SESSION_TOKEN"])
	}
	// Some providers show an endpoint URL that ends with the bucket. The bucket name is appended
	// anyway.
	if path := strings.TrimRight(endpoint.EscapedPath(), "/"); path != "" && path != "/"+bucket {
		transport = pathPrefixTransport{transport, path, creds}
	}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: creds, Secure: endpoint.Scheme == "https", Transport: transport,
		Region: firstNonEmpty(overrides["AWS_REGION"], overrides["AWS_DEFAULT_REGION"], os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))})
	if err != nil {
		return nil, fmt.Errorf("cannot reach S3 at %s: %w", endpoint.Host, err)
	}
	return &Bucket{client: client, creds: creds, name: bucket, prefix: prefix, partSize: partSize}, nil
}

// firstNonEmpty returns the first of its arguments that is not empty.
func firstNonEmpty(values ...string) string {
	for _, value := range values {
		if value != "" {
			return value
		}
	}
	return ""
}

// credentialRetryInterval is how long requests proceed without credentials before the lookup is
// retried.
const credentialRetryInterval = 30 * time.Second

// credentialChain looks up credentials in the same places as other tools. Without any, requests are
// unsigned, which is enough to read a public bucket.
type credentialChain struct {
	credentials.Chain
	last    credentials.Value
	retryAt time.Time // when to retry after none were found
}

// RetrieveWithCredContext implements credentials.Provider. If the cloud's metadata service
// temporarily fails to respond, the last credentials are used until they expire.
func (k *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	found, err := k.Chain.RetrieveWithCredContext(cc)
	if err == nil && !found.SignerType.IsAnonymous() {
		k.last = found
		return found, nil
	}
	k.retryAt = time.Now().Add(credentialRetryInterval)
	if time.Now().Before(k.last.Expiration) {
		return k.last, nil
	}
	return found, err
}

// IsExpired implements credentials.Provider.
func (k *credentialChain) IsExpired() bool { return k.Chain.IsExpired() && time.Now().After(k.retryAt) }

// pathPrefixTransport supports endpoints whose URL has a path, which minio-go does not. The
// signature covers the path, so the request is signed again.
type pathPrefixTransport struct {
	http.RoundTripper
	path  string // escaped
	creds *credentials.Credentials
}

func (b pathPrefixTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	prefixed, err := url.ParseRequestURI(b.path + r.URL.EscapedPath())
	if err != nil {
		return nil, err
	}
	r.URL.Path, r.URL.RawPath = prefixed.Path, prefixed.RawPath
	// Credential=KEY/DATE/REGION/s3/aws4_request, SignedHeaders=...
	scope, _, signed := strings.Cut(r.Header.Get("Authorization"), ", ")
	if parts := strings.Split(scope, "/"); signed && len(parts) >= 5 {
		value, err := b.creds.GetWithContext(nil)
		if err != nil {
			return nil, err
		}
		r = signer.SignV4(*r, value.AccessKeyID, value.SecretAccessKey, value.SessionToken, parts[len(parts)-3])
	}
	return b.RoundTripper.RoundTrip(r)
}
