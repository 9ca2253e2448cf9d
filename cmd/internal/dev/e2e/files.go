package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Write writes a file to the code directory.
func (m *Mesh) Write(file, text string) {
	m.T.Helper()
	if err := os.WriteFile(filepath.Join(m.Code, file), []byte(text), 0o600); err != nil {
		m.T.Fatal(err)
	}
}

// Read returns the content of a file in the code directory.
func (m *Mesh) Read(file string) string {
	m.T.Helper()
	data, err := os.ReadFile(filepath.Join(m.Code, file))
	if err != nil {
		m.T.Fatal(err)
	}
	return string(data)
}

// WriteProject writes files to a directory of the mesh, and returns the directory.
func (m *Mesh) WriteProject(name string, files map[string]string) string {
	dir := filepath.Join(m.Dir, name)
	for file, text := range files {
		m.Must(os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o700))
		m.Must(os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	return dir
}

// Files returns all files on the disks of the mesh, including logs.
func (m *Mesh) Files() map[string]string {
	m.T.Helper()
	contents := map[string]string{}
	if err := filepath.WalkDir(m.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		contents[path] = string(data)
		return err
	}); err != nil {
		m.T.Fatal(err)
	}
	return contents
}
