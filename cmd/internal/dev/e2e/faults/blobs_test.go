//go:build e2e

package faults

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// blobFile returns the path at which the node stores a blob.
func blobFile(n *e2e.Node, key string) string {
	return filepath.Join(n.Dir, "blobs", key[:2], key[2:4], key[4:])
}

// randomFile creates a file with random content that no node stores yet, and
// returns its blob key.
func randomFile(t *testing.T, path string, mib int) (key string) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	random, sum, block := rand.NewChaCha8([32]byte{byte(mib)}), sha256.New(), make([]byte, 1<<20)
	for range mib {
		_, _ = random.Read(block) // never fails
		_, _ = sum.Write(block)
		if _, err := f.Write(block); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// TestBlobFaults kills a node while a file is being replicated to it, and another while it is
// writing a blob. It also checks that a corrupted copy is never served.
func TestBlobFaults(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	n1, n2, n3 := m.Nodes[0], m.Nodes[1], m.Nodes[2]
	file := filepath.Join(t.TempDir(), "file")

	// A replica dies during the copy: the other nodes have the complete blob.
	key := randomFile(t, file, 150)
	waitForPut := startCLI(n1, "blobs", "put", file)
	awaitBlobWrite(n2)
	n2.HardKill()
	if o := waitForPut(); o.Status != 0 || o.Stdout != key+"\n" {
		t.Error(o)
	}
	checkBlob(n3, key, file)
	n2.Start()
	m.Ready()
	checkBlob(n2, key, file)

	// The writer dies during the write: no node keeps a partial blob, and a retry stores all of it.
	key = randomFile(t, file, 151)
	waitForPut = startCLI(n1, "blobs", "put", file)
	awaitBlobWrite(n1)
	n1.HardKill()
	if o := waitForPut(); o.Status == 0 {
		t.Errorf("put succeeded although the node was killed: %s", o)
	}
	for _, n := range m.Others(n1) {
		if info, err := os.Stat(blobFile(n, key)); err == nil && info.Size() != 151<<20 {
			t.Errorf("%s has %d bytes of the blob", n.Name, info.Size())
		}
	}
	n1.Start()
	m.Ready()
	if leftover, _ := filepath.Glob(filepath.Join(n1.Dir, "blobs", "tmp", "*")); len(leftover) > 0 {
		t.Errorf("partially written files remain: %v", leftover)
	}
	n1.ExpectCLI("^"+key, "blobs", "put", file)

	// Bit rot: the served blob is intact, and the corrupted copy is repaired.
	for _, n := range m.Nodes {
		path := blobFile(n, key)
		original, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		corrupted := bytes.Clone(original)
		corrupted[len(corrupted)/2] ^= 1
		if err := errors.Join(os.Chmod(path, 0o600), os.WriteFile(path, corrupted, 0o600)); err != nil {
			t.Fatal(err)
		}
		checkBlob(n, key, file)
		if repaired, err := os.ReadFile(path); err != nil || !bytes.Equal(repaired, original) {
			t.Errorf("%s was not repaired: %v", n.Name, err)
		}
	}
}

// awaitBlobWrite waits until the node has started writing a blob.
func awaitBlobWrite(n *e2e.Node) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		files, _ := filepath.Glob(filepath.Join(n.Dir, "blobs", "tmp", "*"))
		for _, f := range files {
			if info, err := os.Stat(f); err == nil && info.Size() > 8<<20 {
				return ""
			}
		}
		return n.Name + " has not started writing"
	})
}

// checkBlob compares the blob that the node serves with a file.
func checkBlob(n *e2e.Node, key, file string) {
	n.Mesh.T.Helper()
	got := filepath.Join(n.Mesh.T.TempDir(), "got")
	if o := n.CLI("blobs", "get", key, "-o", got); o.Status != 0 {
		n.Mesh.T.Errorf("%s: %s", n.Name, o)
		return
	}
	a, errA := os.ReadFile(got)
	b, errB := os.ReadFile(file)
	if errA != nil || errB != nil || !bytes.Equal(a, b) {
		n.Mesh.T.Errorf("%s: served blob differs from the file: %v %v", n.Name, errA, errB)
	}
}

// startCLI starts a command and returns a function that waits for it to exit.
func startCLI(n *e2e.Node, args ...string) func() e2e.Output {
	done := make(chan e2e.Output, 1)
	go func() {
		done <- e2e.RunBinary(n.Mesh.T, n.Mesh.Dir, []string{"COFLUX_HOST=" + n.Host()}, e2e.WaitTimeout, "coflux", args...)
	}()
	return func() e2e.Output {
		select {
		case o := <-done:
			return o
		case <-time.After(e2e.WaitTimeout):
			n.Mesh.T.Errorf("coflux %v did not exit", args)
			return e2e.Output{}
		}
	}
}
