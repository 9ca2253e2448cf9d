package bundle

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"
)

// project writes files to a temporary directory. Content that begins with "-> " creates a symlink.
func project(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		file := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(file), 0o755)
		if target, isLink := strings.CutPrefix(content, "-> "); isLink {
			err = errors.Join(err, os.Symlink(target, file))
		} else {
			err = errors.Join(err, os.WriteFile(file, []byte(content), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func git(t *testing.T, dir string, args ...string) {
	t.Helper()
	out, err := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=a", "-c", "user.email=a@b"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("git %v: %v\n%s", args, err, out)
	}
}

var shop = map[string]string{
	".gitignore": "*.csv\n/out\n!keep.csv\n", "shop.py": "import coflux", "lib/a.py": "a", "lib/.gitignore": "tmp\n", "lib/tmp": "", "data/big.csv": "1", "data/keep.csv": "2",
	"out/x": "", ".env": "PASSWORD=x", "deep/.env.local": "", "tls/server.key": "", "tls/ca.pem": "", ".venv/bin/python": "", "my/pyvenv.cfg": "", "my/lib/six.py": "",
	"coflux-data/audit/1.jsonl": "", "n1/raft/log.db": "", "n1/mesh-secret": "", "admin-token": "",
	"lib/__pycache__/a.pyc": "", "symlink": "-> lib/a.py", "folder": "-> lib", "up": "-> ..", "dangling": "-> missing",
}

var shopFiles = []string{".gitignore", "data/keep.csv", "folder", "lib/.gitignore", "lib/a.py", "shop.py", "symlink"}

func TestBundleContents(t *testing.T) {
	for _, withGit := range []bool{false, true} {
		dir := project(t, shop)
		if withGit {
			git(t, dir, "init", "-q")
			git(t, dir, "add", "-f", "shop.py", "data/big.csv") // tracked despite .gitignore
			if err := os.WriteFile(filepath.Join(dir, "deleted.py"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			git(t, dir, "add", "deleted.py")
			if err := os.Remove(filepath.Join(dir, "deleted.py")); err != nil {
				t.Fatal(err)
			}
			git(t, dir, "init", "-q", "other")
			if err := os.Mkdir(filepath.Join(dir, "sub"), 0o755); err != nil { // a submodule that was not fetched
				t.Fatal(err)
			}
			git(t, dir, "update-index", "--add", "--cacheinfo", "160000,"+strings.Repeat("1", 40)+",sub")
			if err := os.WriteFile(filepath.Join(dir, "other", "clone.py"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range []struct{ include, extra []string }{
			{nil, nil},
			{[]string{".env", "out/", "data/*.csv"}, []string{".env", "out/x", "data/big.csv"}},
		} {
			b, err := Pack(dir, Options{Include: c.include})
			if err != nil {
				t.Fatal(err)
			}
			want := slices.Concat(shopFiles, c.extra)
			if withGit {
				want = append(want, "data/big.csv", "other/clone.py")
			}
			slices.Sort(want)
			if want = slices.Compact(want); !slices.Equal(b.Files, want) {
				t.Errorf("with Git %v, include %q:\n got %q\nwant %q", withGit, c.include, b.Files, want)
			}
			if want := []Link{{"dangling", "the link is broken"}, {"up", "the link points to a folder that contains the project itself"}}; !slices.Equal(b.Skipped, want) {
				t.Errorf("skipped %q, want %q", b.Skipped, want)
			}
		}
	}
	outside := project(t, map[string]string{"private.txt": "secret"})
	for _, pattern := range []string{"../x", filepath.Join(outside, "*"), "[", "nothing.*"} {
		if _, err := Pack(project(t, shop), Options{Include: []string{pattern}}); err == nil || !strings.Contains(err.Error(), pattern) {
			t.Errorf("include %q: %v", pattern, err)
		}
	}
}

func TestBundleRoundTrip(t *testing.T) {
	dir := project(t, shop)
	if err := os.Chmod(filepath.Join(dir, "shop.py"), 0o700); err != nil {
		t.Fatal(err)
	}
	original, err := Pack(dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	dest := filepath.Join(t.TempDir(), "code")
	defer syscall.Umask(syscall.Umask(0o077))
	if err := Unpack(bytes.NewReader(original.Content), dest); err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(filepath.Join(dest, "folder", "a.py")); err != nil || string(content) != "a" {
		t.Errorf("reading through a symlink: %q %v", content, err)
	}
	for name, want := range map[string]os.FileMode{"shop.py": 0o755, "lib/a.py": 0o644, "lib": 0o755, ".": 0o755} { // readable by every user
		if info, err := os.Stat(filepath.Join(dest, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v %v, want %v", name, info.Mode(), err, want)
		}
	}
	repacked, err := Pack(dest, Options{})
	if err != nil || repacked.Key != original.Key {
		t.Errorf("the same files produce a different bundle: %v\n%q\n%q", err, original.Files, repacked.Files)
	}
	var invalid *InvalidError
	for name, content := range map[string][]byte{"truncated bundle": original.Content[:len(original.Content)/2], "plain text": []byte("import coflux")} {
		if err := Unpack(bytes.NewReader(content), dest+"2"); !errors.As(err, &invalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	failing := io.MultiReader(bytes.NewReader(original.Content[:9]), iotest.ErrReader(syscall.EIO))
	if err := Unpack(failing, dest+"2"); !errors.Is(err, syscall.EIO) || errors.As(err, &invalid) {
		t.Errorf("a local read error is attributed to the bundle: %v", err)
	}
	entries, err := os.ReadDir(filepath.Dir(dest))
	if err != nil || len(entries) != 1 {
		t.Errorf("the parent directory contains %v %v", entries, err)
	}
}

// Clients may create bundles with tar, which also writes entries for directories.
func TestBundleCreatedByTar(t *testing.T) {
	dir := project(t, map[string]string{"shop.py": "import coflux", "lib/a.py": "a", "symlink": "-> lib/a.py"})
	packed, err := exec.Command("tar", "-C", dir, "-c", ".").Output()
	if err != nil {
		t.Skip("tar is not available: ", err)
	}
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	dest := filepath.Join(t.TempDir(), "code")
	if err := Unpack(bytes.NewReader(encoder.EncodeAll(packed, nil)), dest); err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(filepath.Join(dest, "symlink")); err != nil || string(content) != "a" {
		t.Errorf("%q %v", content, err)
	}
}

func TestTooLargeErrorListsLargestFiles(t *testing.T) {
	files := map[string]string{"large.bin": strings.Repeat("x", 3000)}
	for _, name := range strings.Split("abcdefghijkl", "") {
		files[name] = "x"
	}
	dir := project(t, files)
	_, err := Pack(dir, Options{MaxSize: 3000})
	var tooLarge *TooLargeError
	if !errors.As(err, &tooLarge) || len(tooLarge.Largest) != 10 || tooLarge.Largest[0] != (File{"large.bin", 3000}) {
		t.Errorf("%v", err)
	}
	if _, err := Pack(dir, Options{MaxSize: 3012}); err != nil {
		t.Error(err)
	}
}

func TestUnpackStaysInsideDirectory(t *testing.T) {
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644} }
	link := func(name, target string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target, Mode: 0o777}
	}
	outside := project(t, map[string]string{"victim": "untouched"})
	victim := filepath.Join(outside, "victim")
	for name, headers := range map[string][]tar.Header{
		"parent":                   {file("../victim")},
		"nested parent":            {file("a/../../victim")},
		"absolute":                 {file(filepath.Join(outside, "new"))},
		"through a link":           {link("a", ".."), file("a/victim")},
		"through two links":        {link("a", "."), link("b", "a/.."), file("b/victim")},
		"through a file":           {link("a", "../victim"), file("a")},
		"absolute link":            {link("a", victim)},
		"link to the parent":       {link("a", "..")},
		"hard link":                {{Typeflag: tar.TypeLink, Name: "a", Linkname: victim}},
		"device":                   {{Typeflag: tar.TypeChar, Name: "a", Devmajor: 1, Devminor: 3}},
		"duplicate file":           {file("a"), file("a")},
		"file as parent directory": {file("a"), file("a/b")},
		"long name":                {file(strings.Repeat("a", 256))},
		"link cycle":               {link("a", "b"), link("b", "a")},
	} {
		var packed bytes.Buffer
		encoder, err := zstd.NewWriter(&packed)
		if err != nil {
			t.Fatal(err)
		}
		tw := tar.NewWriter(encoder)
		for _, hdr := range headers {
			if err := tw.WriteHeader(&hdr); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(tw.Close(), encoder.Close()); err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		var invalid *InvalidError
		if err := Unpack(&packed, filepath.Join(dir, "code")); !errors.As(err, &invalid) || strings.Contains(invalid.Reason, dir) {
			t.Errorf("%s: %v", name, err)
		}
		if leftovers, err := os.ReadDir(dir); err != nil || len(leftovers) > 0 {
			t.Errorf("%s: left behind %v %v", name, leftovers, err)
		}
		entries, _ := os.ReadDir(outside)
		if content, err := os.ReadFile(victim); string(content) != "untouched" || len(entries) != 1 {
			t.Errorf("%s: another directory was modified: %v, %q, %v", name, entries, content, err)
		}
	}
}

func TestFingerprintChangesWithFiles(t *testing.T) {
	dir, seen := project(t, shop), map[string]bool{}
	for i, change := range []func() error{
		func() error { return nil },
		func() error { return os.WriteFile(filepath.Join(dir, "shop.py"), []byte("import coflux\n"), 0o644) },
		func() error { return os.WriteFile(filepath.Join(dir, "new.py"), nil, 0o644) },
		func() error { return os.Rename(filepath.Join(dir, "new.py"), filepath.Join(dir, "old.py")) },
		func() error { return os.Remove(filepath.Join(dir, "old.py")) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		fingerprint, err := Fingerprint(dir, Options{})
		recomputed, _ := Fingerprint(dir, Options{})
		if want := min(i+1, 4); err != nil || recomputed != fingerprint {
			t.Errorf("after change %d: %v %v", i, fingerprint == recomputed, err)
		} else if seen[fingerprint] = true; len(seen) != want {
			t.Errorf("%d fingerprints after change %d, want %d", len(seen), i, want)
		}
	}
}

func TestProjectInIgnoredDirectory(t *testing.T) {
	dir := project(t, map[string]string{".gitignore": "/work\n", "work/shop/a.py": "", "work/shop/.gitignore": "*.csv", "work/shop/b.csv": ""})
	git(t, dir, "init", "-q")
	b, err := Pack(filepath.Join(dir, "work", "shop"), Options{})
	if want := []string{".gitignore", "a.py"}; err != nil || !slices.Equal(b.Files, want) {
		t.Errorf("%+v %v, want %q", b, err, want)
	}
}

// Nodes do not have files from outside the project, so the targets of symlinks that point outside
// it are packed.
func TestSymlinksOutsideProject(t *testing.T) {
	t.Parallel()
	externalDir := project(t, map[string]string{"common/money.py": "m", "common/.env": "PASSWORD=x", "common/symlink": "-> money.py", "common/missing": "-> nothing", "common/more": "-> ../half", "one.py": "1", "a.pem": "", "data/big": strings.Repeat("x", 1000), "half/x": strings.Repeat("x", 600)})
	dir := project(t, map[string]string{"shop.py": "", "common": "-> " + externalDir + "/common", "one.py": "-> " + externalDir + "/one.py", "cert": "-> " + externalDir + "/a.pem", "data": "-> " + externalDir + "/data",
		"model.bin": "-> " + externalDir + "/data/big", "own.txt": strings.Repeat("x", 500), "half": "-> " + externalDir + "/half"})
	b, err := Pack(dir, Options{MaxSize: 999})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"common/money.py", "common/symlink", "one.py", "own.txt", "shop.py"}; !slices.Equal(b.Files, want) {
		t.Errorf("got %q, want %q", b.Files, want)
	}
	const tooLarge = "the link points to more data than --max-size allows"
	if want := []Link{{"cert", "the link points to something that may be a secret"}, {"common/missing", "the link is broken"}, {"common/more", "the link points to a folder and is itself behind another link"}, {"data", tooLarge}, {"half", tooLarge}, {"model.bin", tooLarge}}; !slices.Equal(b.Skipped, want) {
		t.Errorf("skipped %q, want %q", b.Skipped, want)
	}
	dest := filepath.Join(t.TempDir(), "code")
	if err := Unpack(bytes.NewReader(b.Content), dest); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"common/money.py": "m", "common/symlink": "m", "one.py": "1"} {
		if content, err := os.ReadFile(filepath.Join(dest, name)); string(content) != want {
			t.Errorf("%s contains %q %v", name, content, err)
		}
	}
	before, err := Fingerprint(dir, Options{})
	if err == nil {
		err = os.WriteFile(filepath.Join(externalDir, "common", "money.py"), []byte("more"), 0o600)
	}
	if after, fingerprintErr := Fingerprint(dir, Options{}); err != nil || fingerprintErr != nil || before == after {
		t.Errorf("a change to a link's target was not detected: %v %v", err, fingerprintErr)
	}
}
