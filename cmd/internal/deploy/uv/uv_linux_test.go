package uv

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// The output of a command ends only when all of its processes have exited.
func TestCancelEndsBuilds(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\nsh -c 'setsid sh -c \"echo started; exec sleep 600\"; true'; true\n"
	if err := os.WriteFile(filepath.Join(dir, "uv"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	output, input, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := Command(ctx)
	cmd.Stdout = input
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	input.Close()
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	cancel()
	if cmd.Wait() == nil {
		t.Error("the command has succeeded")
	}
	if _, err := io.ReadAll(output); err != nil {
		t.Error(err)
	}
}
