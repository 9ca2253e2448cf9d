package pyexec

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/sdk"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// compileScript precompiles the package. Where PYTHONDONTWRITEBYTECODE is set, as in many
// containers, every process would otherwise compile it again. The script prints the suffix of the
// compiled files. They are not compared with the sources on import, because both are verified when
// a node starts.
const compileScript = interpreter.ScriptPreamble + `
import compileall, py_compile
print(f".{sys.implementation.cache_tag}.pyc")
sys.exit(not compileall.compile_dir(sys.argv[1], quiet=2, force=True, invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH))`

// Cache returns the cache of the pool's configuration, which may be nil.
func (p *Pool) Cache() *dircache.Cache { return p.cfg.Cache }

// installSDK unpacks and compiles the package, and returns the directory for the search path.
func installSDK(cfg Config, scratchArea workdir.Area, p interpreter.Probe) (dir string, err error) {
	if cfg.SDKDir != "" {
		sharedSDKMu.Lock()
		defer sharedSDKMu.Unlock()
	}
	missed, err := restoreSDK(cfg, p)
	if err == nil {
		dir, err = unpackSDK(cmp.Or(cfg.SDKDir, cfg.Scratch))
	}
	if err == nil {
		err = compileSDK(scratchArea, dir, p)
	}
	if err == nil && missed != nil {
		cfg.SDKCache.Save(context.Background(), *missed)
	}
	return dir, err
}

// restoreSDK gets the package from the cache, for a pool's first interpreter. After a cache miss, it
// returns the tree to save.
func restoreSDK(cfg Config, p interpreter.Probe) (missed *dircache.Tree, err error) {
	if cfg.SDKCache == nil {
		return nil, nil
	}
	name, _, err := readSDK()
	if err != nil {
		return nil, err
	}
	program, _ := filepath.EvalSymlinks(p.Executable) // it has just run
	tree := dircache.Tree{Kind: "sdk", Inputs: []string{name, program, p.Release()}, Dir: filepath.Join(cfg.Scratch, name)}
	if os.Mkdir(tree.Dir, 0o755) != nil || cfg.SDKCache.Restore(context.Background(), tree) {
		return nil, nil
	}
	return &tree, os.RemoveAll(tree.Dir)
}

// compileSDK compiles the package once per interpreter version, and again if a compiled file has
// changed.
func compileSDK(scratchArea workdir.Area, dir string, p interpreter.Probe) error {
	marker := filepath.Join(dir, "compiled-"+p.Release())
	recorded, err := os.ReadFile(marker)
	if err == nil {
		suffix, sum, _ := bytes.Cut(recorded, []byte(" "))
		if len(sum) > 0 && string(sum) == hashCompiled(dir, string(suffix)) {
			return nil
		}
	}
	suffix, err := runCompile(scratchArea, dir, p)
	if err != nil {
		return fmt.Errorf("cannot compile the embedded Python package: %w", err)
	}
	if err := replaceFile(marker, []byte(suffix+" "+hashCompiled(dir, suffix))); err != nil {
		return fmt.Errorf("cannot compile the embedded Python package: %w", err)
	}
	return nil
}

// runCompile compiles the package and returns the suffix of the compiled files. If Python runs as
// another user, it compiles into a separate directory, because that user may be able to modify the
// interpreter but must not modify the package.
func runCompile(scratchArea workdir.Area, dir string, p interpreter.Probe) (suffix string, err error) {
	source := filepath.Join(dir, "coflux")
	cmd := scratchArea.User.Command(context.Background(), p.Executable, "-S", "-c", compileScript, source)
	cmd.Env = append(cmd.Env, "PYTHONPATH=") // it may contain a file like json.py
	cacheDir := ""
	if scratchArea.User != nil {
		cacheDir = filepath.Join(scratchArea.Dir, scratchArea.UnguessableName("compiled"))
		if err := scratchArea.Mkdir(cacheDir); err != nil {
			return "", err
		}
		defer confine.RemoveTree(cacheDir)
		cmd.Env = append(cmd.Env, "PYTHONPYCACHEPREFIX="+cacheDir)
	}
	var errText bytes.Buffer
	cmd.Stderr = &errText
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, lastLine(errText.String()))
	}
	suffix = lastLine(string(out))
	if cacheDir == "" {
		return suffix, nil
	}
	for _, pkg := range sdkPackages() {
		if err := copyCompiled(scratchArea.User, filepath.Join(cacheDir, dir, pkg), filepath.Join(dir, pkg, "__pycache__"), suffix); err != nil {
			return "", err
		}
	}
	return suffix, nil
}

// sdkPackages returns the directories of the embedded package and its subpackages.
func sdkPackages() []string {
	var dirs []string
	for _, name := range sdk.Names() {
		if path.Base(name) == "__init__.py" {
			dirs = append(dirs, filepath.FromSlash(path.Dir(name)))
		}
	}
	return dirs
}

// copyCompiled copies the files that were compiled as user u, so that this program owns them.
func copyCompiled(u *confine.User, srcDir, dstDir, suffix string) error {
	var names []string
	err := u.Do(func() (err error) {
		names, err = filepath.Glob(filepath.Join(srcDir, "*"+suffix))
		return err
	})
	if err == nil {
		err = os.MkdirAll(dstDir, 0o755)
	}
	for _, name := range names {
		var content []byte
		if err == nil {
			err = u.Do(func() (err error) { content, err = os.ReadFile(name); return err })
		}
		if err == nil {
			err = replaceFile(filepath.Join(dstDir, filepath.Base(name)), content)
		}
	}
	return err
}

// hashCompiled returns a digest of the compiled files of one version.
func hashCompiled(dir, suffix string) string {
	var files []string
	for _, pkg := range sdkPackages() {
		found, _ := filepath.Glob(filepath.Join(dir, pkg, "__pycache__", "*"+suffix)) // the pattern is valid
		files = append(files, found...)
	}
	sum := sha256.New()
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return ""
		}
		fmt.Fprintf(sum, "%s %d\n%s", filepath.Base(file), len(b), b)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// readSDK returns the files of the embedded package, and a directory name derived from them.
func readSDK() (dirName string, content map[string][]byte, err error) {
	sum, content := sha256.New(), map[string][]byte{}
	for _, name := range sdk.Names() {
		b, err := sdk.Files.ReadFile(name)
		if err != nil {
			return "", nil, fmt.Errorf("read the embedded package: %w", err)
		}
		content[name] = b
		fmt.Fprintf(sum, "%s %d\n%s", name, len(b), b)
	}
	return "sdk-" + hex.EncodeToString(sum.Sum(nil))[:16], content, nil
}

// unpackSDK writes the embedded package to the scratch directory, under a name derived from its
// content, and returns the directory for the search path. Existing files are verified, because a
// power failure may have damaged them.
func unpackSDK(scratch string) (string, error) {
	dirName, content, err := readSDK()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(scratch, dirName)
	for _, pkg := range sdkPackages() {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, pkg), 0o755)) // another user may have to read it
	}
	for name, b := range content {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if existing, rerr := os.ReadFile(file); err == nil && (rerr != nil || !bytes.Equal(existing, b)) {
			err = replaceFile(file, b)
		}
	}
	if err != nil {
		return "", fmt.Errorf("cannot unpack the embedded Python package: %w", err)
	}
	return dir, nil
}

// replaceFile writes a file atomically, because other processes may be reading it.
func replaceFile(file string, content []byte) error {
	return atomicfile.Write(file, content, atomicfile.Options{Perm: 0o644, IgnoreUmask: true})
}

// sharedSDKMu serializes the installations in a Config.SDKDir.
var sharedSDKMu sync.Mutex
