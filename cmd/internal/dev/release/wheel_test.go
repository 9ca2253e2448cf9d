package main

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io/fs"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/renderer/html"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

var (
	wheelBase = "coflux_node-" + pythonVersion(version.Release)
	distInfo  = wheelBase + ".dist-info/"
)

// testWheel is a wheel with fake programs.
type testWheel struct {
	*zip.Reader
	t       *testing.T
	content string
}

// builtWheel is shared by the tests, which do not run in parallel.
var builtWheel string

func buildWheel(t *testing.T) testWheel {
	t.Helper()
	if builtWheel == "" {
		out := runRelease(t, "--only", "wheel", "--platform", "windows/amd64")
		builtWheel = readFile(t, filepath.Join(out, wheelBase+"-py3-none-win_amd64.whl"))
	}
	content := builtWheel
	r, err := zip.NewReader(strings.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	return testWheel{r, t, content}
}

func (w testWheel) read(name string) string {
	w.t.Helper()
	data, err := fs.ReadFile(w, name)
	if err != nil {
		w.t.Fatal(err)
	}
	return string(data)
}

func TestWheel(t *testing.T) {
	w := buildWheel(t)
	var record string
	for _, f := range w.File[:len(w.File)-1] {
		text := w.read(f.Name)
		sum := sha256.Sum256([]byte(text))
		record += fmt.Sprintf("%s,sha256=%s,%d\n", f.Name, base64.RawURLEncoding.EncodeToString(sum[:]), len(text))
	}
	if got := w.read(distInfo + "RECORD"); got != record+distInfo+"RECORD,,\n" {
		t.Errorf("RECORD does not match the files:\n%s", got)
	}
	for name, want := range map[string]string{
		wheelBase + ".data/scripts/coflux.exe": "built for windows/amd64",
		distInfo + "entry_points.txt":          "[pytest11]\ncoflux.pytest_plugin = coflux.pytest_plugin\n",
		distInfo + "METADATA":                  "Name: coflux-node\nVersion: " + pythonVersion(version.Release) + "\nSummary: A workflow",
		"coflux/_version.py":                   "coflux-node",
	} {
		if !strings.Contains(w.read(name), want) {
			t.Errorf("%s does not contain %q", name, want)
		}
	}
	if metadata := w.read(distInfo + "METADATA"); !strings.Contains(metadata, "\nProvides-Extra: sheets\nRequires-Dist: openpyxl") ||
		!strings.Contains(metadata, "\nRequires-Dist: tomli>=2.4; python_version < '3.11'\n") ||
		strings.Count(metadata, "\nRequires-Dist: ") != 1+strings.Count(metadata, "; extra == ") {
		t.Errorf("other dependencies than tomli must be extras: %.800s", metadata)
	}
}

func TestWheelHasLauncher(t *testing.T) {
	wheels, _ := filepath.Glob(filepath.Join(runRelease(t, "--only", "wheel", "--platform", "linux/amd64"), "*.whl"))
	r, err := zip.OpenReader(wheels[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for name, mainPackage := range map[string]string{"coflux": programPackage, "coflux-node": launcherPackage} {
		script, err := fs.ReadFile(r, wheelBase+".data/scripts/"+name)
		if err != nil || !strings.Contains(string(script), mainPackage+"\n") {
			t.Errorf("%s was not built from %s: %v\n%s", name, mainPackage, err, script)
		}
	}
}

// PyPI accepts a ZIP file only if reading it from the start finds the same entries as reading its
// central directory. twine does not check this.
func TestWheelIsStreamable(t *testing.T) {
	w := buildWheel(t)
	rest := []byte(w.content)
	seen := map[string]bool{}
	for _, f := range w.File {
		var local struct {
			Signature                          [4]byte
			Version, Flags, Method, Time, Date uint16
			CRC32, CompressedSize, Size        uint32
			NameSize, ExtraSize                uint16
		}
		n, err := binary.Decode(rest, binary.LittleEndian, &local)
		if err != nil || string(local.Signature[:]) != "PK\x03\x04" {
			t.Fatalf("%s does not directly follow the previous entry: %v", f.Name, err)
		}
		const dataDescriptor = 0x8
		if (local.Flags|f.Flags)&dataDescriptor != 0 {
			t.Fatalf("%s has a data descriptor", f.Name)
		}
		if local.CRC32 != f.CRC32 || uint64(local.CompressedSize) != f.CompressedSize64 || uint64(local.Size) != f.UncompressedSize64 {
			t.Errorf("%s: local header %+v does not match %+v", f.Name, local, f.FileHeader)
		}
		if seen[f.Name] || f.Comment != "" || !f.Modified.Equal(modTime) || f.Mode()&0o644 != 0o644 {
			t.Errorf("%s is a duplicate, or has a comment or the wrong time or mode: %+v", f.Name, f.FileHeader)
		}
		seen[f.Name] = true
		rest = rest[n+int(local.NameSize)+int(local.ExtraSize)+int(local.CompressedSize):]
	}
	const endRecordSize = 22
	if !strings.HasPrefix(string(rest), "PK\x01\x02") || !strings.HasPrefix(w.content[len(w.content)-endRecordSize:], "PK\x05\x06") {
		t.Error("there is data before or after the central directory")
	}
}

// PEP 425 requires the tags in a file name to be sorted.
func TestPlatformTagsAreSorted(t *testing.T) {
	for _, p := range platforms {
		if !slices.IsSorted(strings.Split(p.tag, ".")) {
			t.Errorf("%s: %s", p, p.tag)
		}
	}
}

// PyPI rejects a wheel that lacks a declared license file.
func TestWheelLicenseFiles(t *testing.T) {
	w := buildWheel(t)
	metadata, err := mail.ReadMessage(strings.NewReader(w.read(distInfo + "METADATA")))
	if err != nil {
		t.Fatal(err)
	}
	declared := metadata.Header["License-File"]
	if want := []string{"LICENSE", noticesFile}; !slices.Equal(declared, want) {
		t.Errorf("License-File is %q, want %q", declared, want)
	}
	for _, name := range declared {
		if w.read(distInfo+"licenses/"+name) != readFile(t, name) {
			t.Errorf("%s differs from the file in the repository", name)
		}
	}
}

// PyPI renders the README outside the repository, where relative URLs are broken.
func TestWheelDescriptionLinks(t *testing.T) {
	_, description, _ := strings.Cut(buildWheel(t).read(distInfo+"METADATA"), "\n\n")
	var page strings.Builder
	markdown := goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithRendererOptions(html.WithUnsafe()))
	if err := markdown.Convert([]byte(description), &page); err != nil {
		t.Fatal(err)
	}
	releaseURLPattern := regexp.MustCompile(`/(?:blob|raw)/v` + regexp.QuoteMeta(version.Release) + `/([^#]*)`)
	rewritten := 0
	for _, link := range regexp.MustCompile(`\b(?:href|src|srcset)="([^"#][^"]*)"`).FindAllStringSubmatch(page.String(), -1) {
		if !strings.Contains(link[1], ":") {
			t.Errorf("%s is relative: write it as an inline Markdown link or image in the README", link[1])
		}
		if file := releaseURLPattern.FindStringSubmatch(link[1]); file != nil {
			rewritten++
			if _, err := os.Stat(file[1]); err != nil {
				t.Errorf("%s: %v", link[1], err)
			}
		}
	}
	if all := strings.Count(description, "/v"+version.Release+"/"); rewritten == 0 || rewritten != all {
		t.Errorf("%d links point to the release, but %d URLs were inserted: was a code block changed?", rewritten, all)
	}
}
