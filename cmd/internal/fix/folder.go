// Package fix manages the local folder of 'coflux fix': the code, packages and arguments of a
// failed step, and the result of running it on this machine.
package fix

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
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// Project bundles the code. Fetched files are included even if .gitignore excludes them.
func (f *Folder) Project() (*deploy.Project, error) {
	if f.Script {
		return deploy.ReadScript(filepath.Join(f.CodeDir(), f.Modules[0]+".py"))
	}
	const maxSize = 1 << 40 // the mesh has already accepted this project
	p, err := deploy.ReadProject(f.CodeDir(), f.Deployment, maxSize)
	if err != nil {
		return nil, err
	}
	files := slices.Clone(p.Bundle.Files)
	for name := range f.Files {
		if _, err := os.Lstat(filepath.Join(f.CodeDir(), name)); err == nil {
			files = append(files, name)
		}
	}
	slices.Sort(files)
	return p, p.Repack(bundle.Options{Only: slices.Compact(files), MaxSize: maxSize, Modes: f.Modes})
}

// The layout of the 'coflux fix' folder. The coflux package reads it in _runtime/_fix.py.
const (
	DebugScript = "debug.py"
	codeDir     = "code"
	// metaDir contains metaFile, the step's values, their blobs, the environment and the coflux
	// package.
	metaDir  = ".coflux"
	metaFile = "bench.json"
)

// Folder is a folder into which a step was fetched.
type Folder struct {
	Dir string `json:"-"`
	// StepArg is the step as specified on the command line, and Step is its ID.
	StepArg   string `json:"word"`
	Step      string `json:"step"`
	Workspace string `json:"workspace"`
	Python    string `json:"python"`
	HashSeed  int64  `json:"hashSeed,omitempty"` // the PYTHONHASHSEED of the mesh; 0 if unknown
	// Env holds the variables of the workspace at the time of the fetch.
	Env map[string]string `json:"env,omitempty"`
	// Code is the project directory, and Path is its module search path. Both are relative to Dir
	// if the code was fetched.
	Code string   `json:"code"`
	Path []string `json:"path"`
	// Setup is the project's setup function, and Entry is the module through which the node has
	// found the step's module. Either may be "".
	Setup string `json:"setup,omitempty"`
	Entry string `json:"entry,omitempty"`
	// WorkingDirectory is that setting of the project.
	WorkingDirectory string `json:"workingDirectory,omitempty"`
	// Deployment is "" if the nodes have their own copy of the code. Bundle is the bundle that the
	// folder is based on, and Files holds the digests of its files.
	Deployment  string            `json:"deployment"`
	Script      bool              `json:"script"`
	Modules     []string          `json:"modules"`
	Bundle      string            `json:"bundle"`
	Files       map[string]string `json:"files"`
	Differences []string          `json:"differences"`
	// Modes records which fetched files are executable, because Windows does not.
	Modes bundle.Modes `json:"modes,omitempty"`
}

func folderName(stepArg string) string { return "fix-" + strings.ReplaceAll(stepArg, ":", "-") }

// Find returns the step's folder within dir, or the folder that contains dir. It returns nil if
// there is none.
func Find(dir, stepArg string) (*Folder, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if stepArg != "" {
		if folder, err := readFolder(filepath.Join(dir, folderName(stepArg))); folder != nil || err != nil {
			return folder, err
		}
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if !strings.HasPrefix(filepath.Base(dir), "fix-") {
			continue
		}
		if folder, err := readFolder(dir); err != nil || folder != nil && (stepArg == "" || stepArg == folder.StepArg) {
			return folder, err
		}
	}
	return nil, nil
}

func readFolder(dir string) (*Folder, error) {
	file := filepath.Join(dir, metaDir, metaFile)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	folder := &Folder{Dir: dir}
	if err == nil {
		err = json.Unmarshal(data, folder)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return folder, nil
}

func (f *Folder) metaPath(names ...string) string {
	return filepath.Join(append([]string{f.Dir, metaDir}, names...)...)
}

// CodeDir returns the absolute path of the project.
func (f *Folder) CodeDir() string {
	if filepath.IsAbs(f.Code) {
		return f.Code
	}
	return filepath.Join(f.Dir, f.Code)
}

// Save writes the folder's metadata.
func (f *Folder) Save() error { return jsonfile.Write(f.metaPath(metaFile), f) }

// Digests returns the content digest of each named file. For a symlink, it returns the target
// instead.
func Digests(dir string, names []string) (map[string]string, error) {
	digests := map[string]string{}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if target, err := os.Readlink(path); err == nil {
			digests[name] = target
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
		digests[name] = hex.EncodeToString(sum.Sum(nil))
	}
	return digests, nil
}
