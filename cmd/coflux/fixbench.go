package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
)

// What is in the folder of 'coflux fix'. The package coflux reads it in _runtime/_fix.py.
const (
	debugScript = "debug.py"
	benchCode   = "code"
	// benchOwn has benchFile, the values of the step, their blobs, the environment and the package coflux.
	benchOwn  = ".coflux"
	benchFile = "bench.json"
)

// workbench is a folder into which a step was fetched.
type workbench struct {
	dir string `json:"-"`
	// Word is how the user has named the step, and Step its id.
	Word      string `json:"word"`
	Step      string `json:"step"`
	Workspace string `json:"workspace"`
	Python    string `json:"python"`
	HashSeed  int64  `json:"hashSeed,omitempty"` // the PYTHONHASHSEED of the mesh; 0 if unknown
	// Code is where the project is, and Path where its modules are. They are relative to the folder if the code was fetched.
	Code string   `json:"code"`
	Path []string `json:"path"`
	// Deployment is "" if the nodes have the code by themselves. Bundle is the one on which the folder is based, and Files has the digests of its files.
	Deployment  string            `json:"deployment"`
	Script      bool              `json:"script"`
	Modules     []string          `json:"modules"`
	Bundle      string            `json:"bundle"`
	Files       map[string]string `json:"files"`
	Differences []string          `json:"differences"`
}

func benchName(word string) string { return "fix-" + strings.ReplaceAll(word, ":", "-") }

// findWorkbench gives the folder of a step in a directory, or the one that the directory is in; nil if there is none.
func findWorkbench(dir, word string) (*workbench, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if word != "" {
		if b, err := readWorkbench(filepath.Join(dir, benchName(word))); b != nil || err != nil {
			return b, err
		}
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if !strings.HasPrefix(filepath.Base(dir), "fix-") {
			continue
		}
		if b, err := readWorkbench(dir); err != nil || b != nil && (word == "" || word == b.Word) {
			return b, err
		}
	}
	return nil, nil
}

func readWorkbench(dir string) (*workbench, error) {
	file := filepath.Join(dir, benchOwn, benchFile)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	b := &workbench{dir: dir}
	if err == nil {
		err = json.Unmarshal(text, b)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return b, nil
}

func (b *workbench) own(names ...string) string {
	return filepath.Join(append([]string{b.dir, benchOwn}, names...)...)
}

func (b *workbench) code() string {
	if filepath.IsAbs(b.Code) {
		return b.Code
	}
	return filepath.Join(b.dir, b.Code)
}

func (b *workbench) save() error { return jsonfile.Write(b.own(benchFile), b) }

// digests tell the contents of files apart. Of a link, the target counts.
func digests(dir string, names []string) (map[string]string, error) {
	all := map[string]string{}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if target, err := os.Readlink(path); err == nil {
			all[name] = target
			continue
		}
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		sum := sha256.New()
		_, err = io.Copy(sum, file)
		if err = errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
		all[name] = hex.EncodeToString(sum.Sum(nil))
	}
	return all, nil
}
