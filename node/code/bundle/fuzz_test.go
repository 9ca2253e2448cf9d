package bundle

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// FuzzUnpack unpacks arbitrary tar data. The bundle must be unpacked completely or not at all,
// nothing may be written outside the directory, and errors must be attributed to the bundle.
func FuzzUnpack(f *testing.F) {
	for _, headers := range [][]tar.Header{
		{{Typeflag: tar.TypeReg, Name: "a.py", Size: 3, Mode: 0o644}, {Typeflag: tar.TypeSymlink, Name: "b", Linkname: "a.py"}},
		{{Typeflag: tar.TypeDir, Name: "./"}, {Typeflag: tar.TypeReg, Name: "./a/b", Size: 3}},
		{{Typeflag: tar.TypeSymlink, Name: "a", Linkname: ".."}, {Typeflag: tar.TypeReg, Name: "a/victim"}},
		{{Typeflag: tar.TypeReg, Name: "../victim", Size: 3}},
	} {
		var out bytes.Buffer
		tw := tar.NewWriter(&out)
		for _, hdr := range headers {
			if err := tw.WriteHeader(&hdr); err != nil {
				f.Fatal(err)
			}
			if _, err := tw.Write(make([]byte, hdr.Size)); err != nil {
				f.Fatal(err)
			}
		}
		if err := tw.Close(); err != nil {
			f.Fatal(err)
		}
		f.Add(out.Bytes())
	}
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, packed []byte) {
		if len(packed) > 1<<16 {
			return
		}
		dir := t.TempDir()
		dest := filepath.Join(dir, "parent", "code")
		if err := os.Mkdir(filepath.Dir(dest), 0o755); err != nil {
			t.Fatal(err)
		}
		err := Unpack(bytes.NewReader(encoder.EncodeAll(packed, nil)), dest)
		var invalid *InvalidError
		if err != nil && !errors.As(err, &invalid) {
			t.Errorf("the error is not attributed to the bundle: %v", err)
		}
		want := 1
		if err != nil {
			want = 0
		}
		if entries, _ := os.ReadDir(filepath.Dir(dest)); len(entries) != want {
			t.Errorf("left behind %v, with error %v", entries, err)
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("Unpack wrote outside its directory: %v", entries)
		}
	})
}
