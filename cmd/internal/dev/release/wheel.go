package main

import (
	"archive/zip"
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/pyexec/sdk"
)

// modTime is the modification time of every file in a wheel, so that wheels are reproducible.
var modTime = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// pythonVersion converts a release to a PEP 440 version: 0.1.0-dev becomes 0.1.0.dev0, and
// 0.1.0-rc.1 becomes 0.1.0rc1.
func pythonVersion(release string) string {
	number, suffix, prerelease := strings.Cut(release, "-")
	if !prerelease {
		return number
	}
	kind := strings.TrimRight(suffix, ".0123456789")
	serial := cmp.Or(strings.TrimPrefix(suffix[len(kind):], "."), "0")
	if kind == "dev" {
		number += "."
	}
	return number + kind + serial
}

// wheelWithLauncher builds the wheel for program, and the launcher that it needs as coflux-node.
func (r release) wheelWithLauncher(ctx context.Context, p platform, program string) (string, error) {
	programs := []string{program}
	if p.runsNodes() {
		launcher := filepath.Join(filepath.Dir(program), "coflux-node")
		if err := r.build(ctx, p, launcherPackage, launcher); err != nil {
			return "", err
		}
		programs = append(programs, launcher)
	}
	return wheel(p, programs, r.scratch)
}

// wheel builds the Python distribution coflux-node, which contains the programs and the coflux
// package that workflows import. For the format, see
// https://packaging.python.org/en/latest/specifications/binary-distribution-format/.
func wheel(p platform, programs []string, out string) (string, error) {
	base := "coflux_node-" + pythonVersion(version.Release)
	tag := "py3-none-" + p.tag
	file := filepath.Join(out, base+"-"+tag+".whl")
	f, err := os.Create(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	w := &wheelWriter{zip: zip.NewWriter(f)}
	err = fs.WalkDir(sdk.Files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := sdk.Files.ReadFile(name)
		if err != nil {
			return err
		}
		return w.add(name, data, 0o644)
	})
	if err != nil {
		return "", err
	}
	for _, program := range programs {
		data, err := os.ReadFile(program)
		if err != nil {
			return "", err
		}
		if err := w.add(base+".data/scripts/"+filepath.Base(program), data, 0o755); err != nil {
			return "", err
		}
	}
	if err := w.writeDistInfo(base+".dist-info", p.tag); err != nil {
		return "", err
	}
	if err := w.zip.Close(); err != nil {
		return "", err
	}
	return file, f.Close()
}

// wheelWriter writes the files of a wheel and records their digests.
type wheelWriter struct {
	zip    *zip.Writer
	record strings.Builder
}

// add writes a file and lists it in the record.
func (w *wheelWriter) add(name string, data []byte, mode fs.FileMode) error {
	sum := sha256.Sum256(data)
	fmt.Fprintf(&w.record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(data))
	return w.write(name, data, mode)
}

// write writes a ZIP entry. It compresses the data first, because CreateHeader would put the sizes
// in a data descriptor after the data, which PyPI rejects.
func (w *wheelWriter) write(name string, data []byte, mode fs.FileMode) error {
	var compressed bytes.Buffer
	deflater, _ := flate.NewWriter(&compressed, flate.DefaultCompression) // the level is valid
	if _, err := deflater.Write(data); err != nil {
		return err
	}
	if err := deflater.Close(); err != nil {
		return err
	}
	const zipVersion = 20 // 2.0, which introduced Deflate
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, CreatorVersion: zipVersion, ReaderVersion: zipVersion,
		CRC32: crc32.ChecksumIEEE(data), CompressedSize64: uint64(compressed.Len()), UncompressedSize64: uint64(len(data))}
	header.SetMode(mode)
	//lint:ignore SA1019 CreateRaw ignores the Modified field.
	header.SetModTime(modTime)
	entry, err := w.zip.CreateRaw(header)
	if err != nil {
		return err
	}
	_, err = compressed.WriteTo(entry)
	return err
}

// writeDistInfo writes the .dist-info files that installers read.
func (w *wheelWriter) writeDistInfo(info, tags string) error {
	project, err := readProject()
	if err != nil {
		return err
	}
	readme, err := os.ReadFile(project.Readme)
	if err != nil {
		return err
	}
	metadata := "Metadata-Version: 2.4\nName: " + project.Name + "\nVersion: " + pythonVersion(version.Release) + "\nSummary: " + project.Description +
		"\nRequires-Python: " + project.Python + "\nLicense-Expression: " + project.License + "\nProject-URL: Source, " + project.URLs.Source
	for _, name := range project.LicenseFiles {
		metadata += "\nLicense-File: " + name
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := w.add(info+"/licenses/"+name, text, 0o644); err != nil {
			return err
		}
	}
	for _, requirement := range project.Dependencies {
		metadata += "\nRequires-Dist: " + requirement
	}
	for _, extra := range slices.Sorted(maps.Keys(project.Extras)) {
		metadata += "\nProvides-Extra: " + extra
		for _, requirement := range project.Extras[extra] {
			metadata += fmt.Sprintf("\nRequires-Dist: %s; extra == %q", requirement, extra)
		}
	}
	metadata += "\nDescription-Content-Type: text/markdown\n\n" + project.withAbsoluteLinks(string(readme))
	wheelInfo := "Wheel-Version: 1.0\nGenerator: coflux-release\nRoot-Is-Purelib: false\n"
	for tag := range strings.SplitSeq(tags, ".") {
		wheelInfo += "Tag: py3-none-" + tag + "\n"
	}
	var entryPoints string
	for _, group := range slices.Sorted(maps.Keys(project.EntryPoints)) {
		entryPoints += "[" + group + "]\n"
		for _, name := range slices.Sorted(maps.Keys(project.EntryPoints[group])) {
			entryPoints += name + " = " + project.EntryPoints[group][name] + "\n"
		}
	}
	for _, file := range []struct{ name, text string }{
		{"METADATA", metadata}, {"WHEEL", wheelInfo}, {"entry_points.txt", entryPoints},
	} {
		if err := w.add(info+"/"+file.name, []byte(file.text), 0o644); err != nil {
			return err
		}
	}
	w.record.WriteString(info + "/RECORD,,\n")
	return w.write(info+"/RECORD", []byte(w.record.String()), 0o644)
}
