package e2e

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
)

// blobFile returns the path at which the node stores a blob.
func (n *node) blobFile(key string) string {
	return filepath.Join(n.dir, "blobs", key[:2], key[2:4], key[4:])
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
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	n1, n2, n3 := m.nodes[0], m.nodes[1], m.nodes[2]
	file := filepath.Join(t.TempDir(), "file")

	// A replica dies during the copy: the other nodes have the complete blob.
	key := randomFile(t, file, 150)
	waitForPut := n1.startCLI("blobs", "put", file)
	n2.awaitBlobWrite()
	n2.hardKill()
	if o := waitForPut(); o.status != 0 || o.stdout != key+"\n" {
		t.Error(o)
	}
	n3.checkBlob(key, file)
	n2.start()
	m.ready()
	n2.checkBlob(key, file)

	// The writer dies during the write: no node keeps a partial blob, and a retry stores all of it.
	key = randomFile(t, file, 151)
	waitForPut = n1.startCLI("blobs", "put", file)
	n1.awaitBlobWrite()
	n1.hardKill()
	if o := waitForPut(); o.status == 0 {
		t.Errorf("put succeeded although the node was killed: %s", o)
	}
	for _, n := range m.others(n1) {
		if info, err := os.Stat(n.blobFile(key)); err == nil && info.Size() != 151<<20 {
			t.Errorf("%s has %d bytes of the blob", n.name, info.Size())
		}
	}
	n1.start()
	m.ready()
	if leftover, _ := filepath.Glob(filepath.Join(n1.dir, "blobs", "tmp", "*")); len(leftover) > 0 {
		t.Errorf("partially written files remain: %v", leftover)
	}
	n1.expectCLI("^"+key, "blobs", "put", file)

	// Bit rot: the served blob is intact, and the corrupted copy is repaired.
	for _, n := range m.nodes {
		path := n.blobFile(key)
		original, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		corrupted := bytes.Clone(original)
		corrupted[len(corrupted)/2] ^= 1
		if err := errors.Join(os.Chmod(path, 0o600), os.WriteFile(path, corrupted, 0o600)); err != nil {
			t.Fatal(err)
		}
		n.checkBlob(key, file)
		if repaired, err := os.ReadFile(path); err != nil || !bytes.Equal(repaired, original) {
			t.Errorf("%s was not repaired: %v", n.name, err)
		}
	}
}

// awaitBlobWrite waits until the node has started writing a blob.
func (n *node) awaitBlobWrite() {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		files, _ := filepath.Glob(filepath.Join(n.dir, "blobs", "tmp", "*"))
		for _, f := range files {
			if info, err := os.Stat(f); err == nil && info.Size() > 8<<20 {
				return ""
			}
		}
		return n.name + " has not started writing"
	})
}

// checkBlob compares the blob that the node serves with a file.
func (n *node) checkBlob(key, file string) {
	n.m.t.Helper()
	got := filepath.Join(n.m.t.TempDir(), "got")
	if o := n.cli("blobs", "get", key, "-o", got); o.status != 0 {
		n.m.t.Errorf("%s: %s", n.name, o)
		return
	}
	a, errA := os.ReadFile(got)
	b, errB := os.ReadFile(file)
	if errA != nil || errB != nil || !bytes.Equal(a, b) {
		n.m.t.Errorf("%s: served blob differs from the file: %v %v", n.name, errA, errB)
	}
}

// startCLI starts a command and returns a function that waits for it to exit.
func (n *node) startCLI(args ...string) func() output {
	done := make(chan output, 1)
	go func() {
		done <- runBinary(n.m.t, n.m.dir, []string{"COFLUX_HOST=" + n.host()}, waitTimeout, "coflux", args...)
	}()
	return func() output {
		select {
		case o := <-done:
			return o
		case <-time.After(waitTimeout):
			n.m.t.Errorf("coflux %v did not exit", args)
			return output{}
		}
	}
}
