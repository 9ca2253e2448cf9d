package doctor

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/coflux-mesh/coflux/node/telemetry/support"
)

// unsafeInFileName matches the characters that are replaced in the names of a bundle's files.
var unsafeInFileName = regexp.MustCompile(`[^\w.-]`)

// WriteBundle writes a gzipped tar file with the report, the list of nodes, and each node's
// settings and recent log. It returns the nodes whose settings and log are missing, with the
// reason.
func WriteBundle(ctx context.Context, c *client.Client, path, version string, snapshot health.Snapshot, report health.Report) (missing []string, err error) {
	doc, err := c.Support(ctx)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	add := func(name string, content []byte) {
		err = errors.Join(err, archive.WriteHeader(&tar.Header{Name: "coflux-support/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: snapshot.Now}))
		_, writeErr := archive.Write(content)
		err = errors.Join(err, writeErr)
	}
	addJSON := func(name string, v any) {
		data, marshalErr := maskedJSON(v)
		err = errors.Join(err, marshalErr)
		add(name, data)
	}
	add("version.txt", []byte("coflux "+version+"\n"))
	addJSON("doctor.json", report)
	addJSON("nodes.json", snapshot.Mesh)
	for _, n := range doc.Value.Nodes {
		dir := unsafeInFileName.ReplaceAllString(n.Name+"-"+n.ID, "_") + "/"
		if n.Error != "" {
			missing = append(missing, n.Name+": "+n.Error)
			add(dir+"missing.txt", []byte(n.Error+"\n"))
			continue
		}
		addJSON(dir+"settings.json", n.Settings)
		add(dir+"node.log", []byte(n.Log))
	}
	if err := errors.Join(err, archive.Close(), compressed.Close()); err != nil {
		return nil, fmt.Errorf("pack the bundle: %w", err)
	}
	return missing, output.WriteBytes(path, out.Bytes())
}

// maskedJSON encodes v with credentials masked in all of its strings, which may quote errors.
func maskedJSON(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var tree any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&tree); err != nil {
		return nil, err
	}
	return json.MarshalIndent(mask(tree), "", "  ")
}

func mask(v any) any {
	switch v := v.(type) {
	case string:
		return support.Mask(v)
	case []any:
		for i := range v {
			v[i] = mask(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = mask(v[key])
		}
	}
	return v
}
