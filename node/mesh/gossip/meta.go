package gossip

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"
)

// Maximum lengths of the values that a node may advertise. Together with the surrounding JSON, they
// fit in memberlist.MetaMaxSize (512 bytes); a golden test checks the sum.
const (
	maxID      = 64
	maxName    = 64
	maxBoot    = 64
	maxVersion = 64
	maxHost    = 128
	maxCluster = 64
	hashLen    = 16
)

// meta is a node's metadata. Unknown fields from a later version are ignored, and missing ones are
// zero.
type meta struct {
	Name      string `json:"n,omitempty"`
	Boot      string `json:"b,omitempty"`
	Version   string `json:"v,omitempty"`
	Host      string `json:"h,omitempty"` // set only for a host name; IP addresses are in the alive message
	PeerPort  uint16 `json:"p,omitempty"`
	HTTPPort  uint16 `json:"w,omitempty"`
	ClusterID string `json:"c,omitempty"`
	HasState  bool   `json:"s,omitempty"`
	Expect    uint16 `json:"e,omitempty"`
	Manifest  string `json:"m,omitempty"`
	Schema    uint16 `json:"f,omitempty"`
	MemoryMiB uint32 `json:"r,omitempty"`
}

// encode never returns more than memberlist.MetaMaxSize bytes for a meta that has passed check.
func (m meta) encode() ([]byte, error) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(m); err != nil {
		return nil, fmt.Errorf("cannot encode this node's metadata: %w", err)
	}
	return bytes.TrimRight(buf.Bytes(), "\n"), nil
}

// check refuses values that would not fit, or that would have to be escaped
// on the wire or on a terminal.
func (m meta) check() error {
	for _, f := range []struct {
		label, value string
		max          int
	}{
		{"name", m.Name, maxName},
		{"boot ID", m.Boot, maxBoot},
		{"version", m.Version, maxVersion},
		{"advertised host", m.Host, maxHost},
		{"cluster ID", m.ClusterID, maxCluster},
		{"manifest hash", m.Manifest, hashLen},
	} {
		if err := validateField(f.label, f.value, f.max); err != nil {
			return err
		}
	}
	return nil
}

func validateField(label, value string, limit int) error {
	if len(value) > limit {
		return fmt.Errorf("the node's %s is %d bytes long, and gossip allows at most %d: use a shorter one", label, len(value), limit)
	}
	if !utf8.ValidString(value) || strings.ContainsAny(value, `"\`) ||
		strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("the node's %s %q contains a quote, a backslash or an unprintable character: use plain text", label, value)
	}
	return nil
}

// decodeMeta decodes the metadata of another node, which may run another version.
func decodeMeta(b []byte) (meta, error) {
	var m meta
	if len(b) > memberlist.MetaMaxSize {
		return meta{}, fmt.Errorf("the node's metadata is %d bytes long, more than gossip allows", len(b))
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return meta{}, fmt.Errorf("cannot read the node's metadata (is it running a different version?): %w", err)
	}
	if err := m.check(); err != nil {
		return meta{}, fmt.Errorf("cannot use the node's metadata: %w", err)
	}
	return m, nil
}
