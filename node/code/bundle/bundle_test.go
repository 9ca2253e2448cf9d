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
		if target, link := strings.CutPrefix(content, "-> "); link {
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
	"lib/__pycache__/a.pyc": "", "within": "-> lib/a.py", "folder": "-> lib", "up": "-> ../..", "nowhere": "-> gone",
}

var shopFiles = []string{".gitignore", "data/keep.csv", "folder", "lib/.gitignore", "lib/a.py", "shop.py", "within"}

func TestWhatBelongsIntoABundle(t *testing.T) {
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
		for _, c := range []struct{ include, more []string }{
			{nil, nil},
			{[]string{".env", "out/", "data/*.csv"}, []string{".env", "out/x", "data/big.csv"}},
		} {
			b, err := Pack(dir, Options{Include: c.include})
			if err != nil {
				t.Fatal(err)
			}
			want := slices.Concat(shopFiles, c.more)
			if withGit {
				want = append(want, "data/big.csv", "other/clone.py")
			}
			slices.Sort(want)
			if want = slices.Compact(want); !slices.Equal(b.Files, want) {
				t.Errorf("with Git %v, include %q:\n got %q\nwant %q", withGit, c.include, b.Files, want)
			}
			if want := []Link{{"nowhere", "the link leads nowhere"}, {"up", "the link leads to a folder that has the project itself"}}; !slices.Equal(b.Left, want) {
				t.Errorf("left out %q, want %q", b.Left, want)
			}
		}
	}
	for _, pattern := range []string{"../x", "/etc/*", "[", "nothing.*"} {
		if _, err := Pack(project(t, shop), Options{Include: []string{pattern}}); err == nil || !strings.Contains(err.Error(), pattern) {
			t.Errorf("include %q: %v", pattern, err)
		}
	}
}

func TestABundleComesBackAsItWas(t *testing.T) {
	dir := project(t, shop)
	if err := os.Chmod(filepath.Join(dir, "shop.py"), 0o700); err != nil {
		t.Fatal(err)
	}
	one, err := Pack(dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), "code")
	defer syscall.Umask(syscall.Umask(0o077))
	if err := Unpack(bytes.NewReader(one.Content), to); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(to, "folder", "a.py")); err != nil || string(text) != "a" {
		t.Errorf("through a link: %q %v", text, err)
	}
	for name, want := range map[string]os.FileMode{"shop.py": 0o755, "lib/a.py": 0o644, "lib": 0o755, ".": 0o755} { // readable by every user
		if info, err := os.Stat(filepath.Join(to, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v %v, want %v", name, info.Mode(), err, want)
		}
	}
	two, err := Pack(to, Options{})
	if err != nil || two.Key != one.Key {
		t.Errorf("the same files give another bundle: %v\n%q\n%q", err, one.Files, two.Files)
	}
	var found *FaultError
	for what, content := range map[string][]byte{"half of a bundle": one.Content[:len(one.Content)/2], "a text": []byte("import coflux")} {
		if err := Unpack(bytes.NewReader(content), to+"2"); !errors.As(err, &found) {
			t.Errorf("%s: %v", what, err)
		}
	}
	torn := io.MultiReader(bytes.NewReader(one.Content[:9]), iotest.ErrReader(syscall.EIO))
	if err := Unpack(torn, to+"2"); !errors.Is(err, syscall.EIO) || errors.As(err, &found) {
		t.Errorf("what the machine cannot read is blamed on the bundle: %v", err)
	}
	left, err := os.ReadDir(filepath.Dir(to))
	if err != nil || len(left) != 1 {
		t.Errorf("beside it lie %v %v", left, err)
	}
}

// Clients may create bundles with tar, which also writes entries for directories.
func TestABundleOfTar(t *testing.T) {
	dir := project(t, map[string]string{"shop.py": "import coflux", "lib/a.py": "a", "within": "-> lib/a.py"})
	packed, err := exec.Command("tar", "-C", dir, "-c", ".").Output()
	if err != nil {
		t.Skip("there is no program tar: ", err)
	}
	zip, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), "code")
	if err := Unpack(bytes.NewReader(zip.EncodeAll(packed, nil)), to); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(to, "within")); err != nil || string(text) != "a" {
		t.Errorf("%q %v", text, err)
	}
}

func TestALargeProjectIsRefusedWithItsLargestFiles(t *testing.T) {
	files := map[string]string{"large.bin": strings.Repeat("x", 3000)}
	for _, name := range strings.Split("abcdefghijkl", "") {
		files[name] = "x"
	}
	dir := project(t, files)
	_, err := Pack(dir, Options{MaxSize: 3000})
	var large *TooLargeError
	if !errors.As(err, &large) || len(large.Largest) != 10 || large.Largest[0] != (File{"large.bin", 3000}) {
		t.Errorf("%v", err)
	}
	if _, err := Pack(dir, Options{MaxSize: 3012}); err != nil {
		t.Error(err)
	}
}

func TestNothingIsWrittenOutsideOfTheDirectory(t *testing.T) {
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644} }
	link := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to, Mode: 0o777}
	}
	for name, heads := range map[string][]tar.Header{
		"parent":            {file("../victim")},
		"parent within":     {file("a/../../victim")},
		"absolute":          {file("/tmp/victim")},
		"through a link":    {link("a", ".."), file("a/victim")},
		"through two links": {link("a", "."), link("b", "a/.."), file("b/victim")},
		"through a file":    {link("a", "../victim"), file("a")},
		"a link alone":      {link("a", "/etc/passwd")},
		"a link upwards":    {link("a", "..")},
		"a hard link":       {{Typeflag: tar.TypeLink, Name: "a", Linkname: "/etc/passwd"}},
		"a device":          {{Typeflag: tar.TypeChar, Name: "a", Devmajor: 1, Devminor: 3}},
		"twice":             {file("a"), file("a")},
		"within a file":     {file("a"), file("a/b")},
		"a long name":       {file(strings.Repeat("a", 256))},
		"a circle":          {link("a", "b"), link("b", "a")},
	} {
		var packed bytes.Buffer
		zip, err := zstd.NewWriter(&packed)
		if err != nil {
			t.Fatal(err)
		}
		to := tar.NewWriter(zip)
		for _, head := range heads {
			if err := to.WriteHeader(&head); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(to.Close(), zip.Close()); err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		var found *FaultError
		if err := Unpack(&packed, filepath.Join(dir, "code")); !errors.As(err, &found) || strings.Contains(found.Reason, dir) {
			t.Errorf("%s: %v", name, err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: it left %v %v", name, left, err)
		}
	}
}

func TestAStampChangesWithTheFiles(t *testing.T) {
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
		stamp, err := Stamp(dir, Options{})
		again, _ := Stamp(dir, Options{})
		if want := min(i+1, 4); err != nil || again != stamp {
			t.Errorf("after change %d: %v %v", i, stamp == again, err)
		} else if seen[stamp] = true; len(seen) != want {
			t.Errorf("%d stamps after change %d, want %d", len(seen), i, want)
		}
	}
}

func TestAProjectInAnIgnoredDirectory(t *testing.T) {
	dir := project(t, map[string]string{".gitignore": "/work\n", "work/shop/a.py": "", "work/shop/.gitignore": "*.csv", "work/shop/b.csv": ""})
	git(t, dir, "init", "-q")
	b, err := Pack(filepath.Join(dir, "work", "shop"), Options{})
	if want := []string{".gitignore", "a.py"}; err != nil || !slices.Equal(b.Files, want) {
		t.Errorf("%+v %v, want %q", b, err, want)
	}
}

// Nodes have no files from outside the project, so the targets of such links are packed.
func TestLinksOutOfAProject(t *testing.T) {
	t.Parallel()
	beside := project(t, map[string]string{"common/money.py": "m", "common/.env": "PASSWORD=x", "common/within": "-> money.py", "common/gone": "-> nothing", "common/more": "-> ../half", "one.py": "1", "a.pem": "", "data/big": strings.Repeat("x", 1000), "half/x": strings.Repeat("x", 600)})
	dir := project(t, map[string]string{"shop.py": "", "common": "-> " + beside + "/common", "one.py": "-> " + beside + "/one.py", "cert": "-> " + beside + "/a.pem", "data": "-> " + beside + "/data",
		"model.bin": "-> " + beside + "/data/big", "own.txt": strings.Repeat("x", 500), "half": "-> " + beside + "/half"})
	b, err := Pack(dir, Options{MaxSize: 999})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"common/money.py", "common/within", "one.py", "own.txt", "shop.py"}; !slices.Equal(b.Files, want) {
		t.Errorf("got %q, want %q", b.Files, want)
	}
	const much = "the link leads to more than --max-size allows"
	if want := []Link{{"cert", "the link leads to what may be a secret"}, {"common/gone", "the link leads nowhere"}, {"common/more", "the link leads to a folder, and lies behind another link"}, {"data", much}, {"half", much}, {"model.bin", much}}; !slices.Equal(b.Left, want) {
		t.Errorf("left out %q, want %q", b.Left, want)
	}
	to := filepath.Join(t.TempDir(), "code")
	if err := Unpack(bytes.NewReader(b.Content), to); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"common/money.py": "m", "common/within": "m", "one.py": "1"} {
		if text, err := os.ReadFile(filepath.Join(to, name)); string(text) != want {
			t.Errorf("%s has %q %v", name, text, err)
		}
	}
	before, err := Stamp(dir, Options{})
	if err == nil {
		err = os.WriteFile(filepath.Join(beside, "common", "money.py"), []byte("more"), 0o600)
	}
	if after, stampErr := Stamp(dir, Options{}); err != nil || stampErr != nil || before == after {
		t.Errorf("a change behind a link goes unnoticed: %v %v", err, stampErr)
	}
}
