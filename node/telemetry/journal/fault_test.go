package journal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// segmentFile returns the only non-empty segment.
func segmentFile(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.log"))
	must(t, err)
	if len(files) != 1 {
		t.Fatalf("want one segment, got %v", files)
	}
	return files[0]
}

// fill writes n records of one entry each.
func fill(t *testing.T, dir string, n int) (file string, content []byte, ends []int) {
	t.Helper()
	j, err := Open(dir, discardLogger(), Options{})
	must(t, err)
	for i := range n {
		mustAppend(t, j, line("r", "e", int64(i), fmt.Sprint("line ", i)))
		ends = append(ends, int(j.Stats().Bytes))
	}
	j.Stop()
	file = segmentFile(t, dir)
	content, err = os.ReadFile(file)
	must(t, err)
	return file, content, ends
}

func TestTornTailIsTruncatedAtEveryByte(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, content, ends := fill(t, dir, 4)
	for cut := len(content) - 1; cut >= 0; cut-- {
		must(t, os.WriteFile(file, content[:cut], 0o600))
		kept := 0
		for kept < len(ends) && ends[kept] <= cut {
			kept++
		}
		j, err := Open(dir, discardLogger(), Options{})
		must(t, err)
		got := readAll(t, j, Query{RunID: "r"})
		if len(got) != kept {
			t.Fatalf("cut at %d: %d entries, want %d", cut, len(got), kept)
		}
		info, err := os.Stat(file)
		must(t, err)
		if kept > 0 && int(info.Size()) != ends[kept-1] {
			t.Fatalf("cut at %d: file size is %d bytes", cut, info.Size())
		}
		if d := j.Stats().CorruptRegions; d != 0 {
			t.Fatalf("cut at %d: a torn tail counts as %d corrupt regions", cut, d)
		}
		j.Stop()
	}
}

func TestDamagedRecordIsSkippedAndCounted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, content, ends := fill(t, dir, 4)
	for offset := ends[0]; offset < ends[1]; offset++ { // every byte of the second record
		bad := append([]byte(nil), content...)
		bad[offset] ^= 0x10
		must(t, os.WriteFile(file, bad, 0o600))
		j, err := Open(dir, discardLogger(), Options{})
		must(t, err)
		if diff := cmp.Diff([]string{"line 0", "line 2", "line 3"}, texts(readAll(t, j, Query{RunID: "r"}))); diff != "" {
			t.Fatalf("bit flip at offset %d: %s", offset, diff)
		}
		if d := j.Stats().CorruptRegions; d != 1 {
			t.Fatalf("bit flip at offset %d: counted %d damaged records", offset, d)
		}
		j.Stop()
	}
}

// writeForever runs in the child process that TestAppendedEntriesSurviveKill kills. It prints the
// number of each entry that it has stored.
func writeForever(dir string) {
	j, err := Open(dir, discardLogger(), Options{})
	for i := 0; err == nil; i++ {
		var l Line
		if l, err = Encode(line("r", "e", int64(i), fmt.Sprint("line ", i))); err == nil {
			err = j.Append(context.Background(), l)
		}
		if err == nil {
			_, err = fmt.Println(i)
		}
	}
	fmt.Println(err)
	os.Exit(1)
}

func TestAppendedEntriesSurviveKill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for round := range 3 {
		cmd := exec.Command(os.Args[0], "-test.run=^$")
		cmd.Env = append(os.Environ(), "JOURNAL_TEST_WRITER="+dir)
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		lines := bufio.NewScanner(out)
		lastStored := -1
		for range 50 * (round + 1) {
			if !lines.Scan() {
				t.Fatal("the writer exited")
			}
			_, err := fmt.Sscan(lines.Text(), &lastStored)
			must(t, err)
		}
		must(t, cmd.Process.Kill())
		_ = cmd.Wait()
		j, err := Open(dir, discardLogger(), Options{})
		must(t, err)
		got := readAll(t, j, Query{RunID: "r"})
		j.Stop()
		want := 0
		for _, e := range got {
			if e.Timestamp == 0 {
				want = 0 // the next process started
			}
			if e.Timestamp != int64(want) {
				t.Fatalf("round %d: got line %d, want %d", round, e.Timestamp, want)
			}
			want++
		}
		if want <= lastStored {
			t.Fatalf("round %d: %d lines, but line %d was stored", round, want, lastStored)
		}
	}
}

// Half a record is written, and then the disk recovers.
func TestFailedWritesCanBeRetried(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, err := Open(dir, discardLogger(), Options{})
	must(t, err)
	calls := 0
	j.write = func(f *os.File, b []byte) (int, error) {
		if calls++; calls == 1 || calls == 3 || calls == 4 {
			n, _ := f.Write(b[:len(b)/2])
			return n, errors.New("no space left on device")
		}
		return f.Write(b)
	}
	t.Cleanup(j.Stop)
	for i := range 3 {
		for j.Append(t.Context(), encoded(t, line("r", "e", int64(i), fmt.Sprint("line ", i)))...) != nil {
			continue
		}
	}
	want := []string{"line 0", "line 1", "line 2"}
	if diff := cmp.Diff(want, texts(readAll(t, j, Query{RunID: "r"}))); diff != "" {
		t.Error(diff)
	}
	j.Stop()
	reopened := open(t, dir, Options{})
	if diff := cmp.Diff(want, texts(readAll(t, reopened, Query{RunID: "r"}))); diff != "" {
		t.Error(diff)
	}
}

func FuzzArbitraryBytes(f *testing.F) {
	rec := appendRecord(nil, "r", nil)
	f.Add(rec)
	f.Add(append([]byte("CJR1\xff\xff\xff\xff junk"), rec...))
	f.Add([]byte("eyJhIjp7InMiOjF9fQ"))
	f.Fuzz(func(t *testing.T, b []byte) {
		end, _ := scan(b, 0, func(r record) bool {
			for _, h := range parseEntryHeaders(r, "r") {
				_, _ = h.entry("r")
			}
			return true
		})
		if end < 0 || end > int64(len(b)) {
			t.Errorf("end %d of %d", end, len(b))
		}
		if m, err := Cursor(b).decode(); err == nil {
			if decoded, err := m.encode().decode(); err != nil || !cmp.Equal(m, decoded) {
				t.Errorf("cursor %v was decoded as %v: %v", m, decoded, err)
			}
		}
	})
}
