package bundle

import (
	"archive/tar"
	"bytes"
	"io"
	"path"
	"regexp"
	"slices"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/klauspost/compress/zstd"
)

// Credentials describes a file of a bundle that may hold credentials.
type Credentials struct {
	Path string
	// Tokens are the strings in it that have the form of a mesh's tokens.
	Tokens []string
	// Assigned are other strings that it assigns to a name ending in "token". The super token is one
	// of the user's choice, so only its hash can identify it.
	Assigned []string
	// Suspicious reports that it has a private key, or the name of a file with credentials.
	Suspicious bool
}

// credentialFiles matches the usual names of files with credentials.
var credentialFiles = []string{".netrc", "_netrc", ".env", ".env.*", "*.env", ".pgpass", ".my.cnf", ".pypirc", ".git-credentials", ".htpasswd",
	"secrets.{toml,yaml,yml,json}",
	"credentials", "credentials.json", "mesh-secret", "id_rsa", "id_dsa", "id_ecdsa", "id_ed25519", "*.key", "*.p12", "*.pfx", "*.jks", "*.keytab", "*.ppk"}

var (
	privateKey    = regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY( BLOCK)?-----`)
	assignedToken = regexp.MustCompile(`^(?:token|TOKEN)["']?[ \t]*[=:][ \t]*["']?([^\s"']{8,256})`)
)

const (
	// scanBlockBytes is how much of a file is searched at a time. Blocks overlap by scanOverlapBytes.
	scanBlockBytes, scanOverlapBytes = 256 << 10, 1 << 10
	// maxAssigned limits Credentials.Assigned.
	maxAssigned = 100
)

// FindCredentials returns the files of a bundle that may hold credentials. It stops where the content
// is not a valid bundle, and returns an error only if r does.
func FindCredentials(r io.Reader) ([]Credentials, error) {
	source := &errorRecorder{r: r}
	decompressor, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decompressor.Close()
	var found []Credentials
	var block []byte
	for tr := tar.NewReader(decompressor); ; {
		header, err := tr.Next()
		if err != nil {
			return found, source.err
		}
		c := Credentials{Path: header.Name}
		c.Suspicious = header.Size > 0 && slices.ContainsFunc(credentialFiles, func(pattern string) bool {
			return doublestar.MatchUnvalidated(pattern, path.Base(header.Name))
		})
		block = append(slices.Grow(block[:0], scanBlockBytes), header.Name+"\n"+header.Linkname+"\n"...)
		for err == nil {
			block = slices.Grow(block, scanBlockBytes/2)
			var n int
			n, err = io.ReadFull(tr, block[len(block):cap(block)])
			block = block[:len(block)+n]
			c.search(block)
			block = block[:copy(block, block[max(0, len(block)-scanOverlapBytes):])]
		}
		if c.Suspicious || len(c.Tokens)+len(c.Assigned) > 0 {
			slices.Sort(c.Tokens)
			c.Tokens = slices.Compact(c.Tokens)
			found = append(found, c)
		}
	}
}

func (c *Credentials) search(text []byte) {
	if bytes.IndexByte(text, 0) >= 0 { // it may be UTF-16
		text = bytes.ReplaceAll(text, []byte{0}, nil)
	}
	for _, token := range trust.FindTokens(text) {
		c.Tokens = append(c.Tokens, token.Text())
	}
	c.Suspicious = c.Suspicious || bytes.Contains(text, []byte("PRIVATE KEY")) && privateKey.Match(text)
	for _, name := range [][]byte{[]byte("token"), []byte("TOKEN")} {
		for rest := text; len(c.Assigned) < maxAssigned; rest = rest[len(name):] {
			i := bytes.Index(rest, name)
			if i < 0 {
				break
			}
			rest = rest[i:]
			if m := assignedToken.FindSubmatch(rest[:min(len(rest), scanOverlapBytes)]); m != nil && !slices.Contains(c.Assigned, string(m[1])) {
				c.Assigned = append(c.Assigned, string(m[1]))
			}
		}
	}
}

// errorRecorder distinguishes the errors of a reader from those of decoding its content.
type errorRecorder struct {
	r   io.Reader
	err error
}

func (e *errorRecorder) Read(b []byte) (int, error) {
	n, err := e.r.Read(b)
	if err != nil && err != io.EOF {
		e.err = err
	}
	return n, err
}
