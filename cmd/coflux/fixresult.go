package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// localResult is the last successful run of a step on this machine, as _runtime/_fix.py writes it.
type localResult struct {
	// Value is the result, for RepairRequest.ResultValue. Its blobs are in the folder.
	Value string
	// Problem says why the result cannot be used, or is "".
	Problem string
}

// localResult returns nil if the step has not succeeded on this machine.
func (b *workbench) localResult() (*localResult, error) {
	file := b.own("result.json")
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var r localResult
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return &r, nil
}

// chooseLocalResult returns the result to use in place of running the step again, or nil.
func (o *fixOptions) chooseLocalResult(a *app, b *workbench, target string) (*localResult, error) {
	local, err := b.localResult()
	switch {
	case err != nil:
		return nil, err
	case o.useLocalResult && local == nil:
		return nil, clierr.WithHint(fmt.Errorf("%s has not succeeded on this machine, so there is no local result", target), "run it with 'coflux fix' first, or leave --use-local-result out")
	case o.useLocalResult && local.Problem != "":
		return nil, clierr.WithHint(fmt.Errorf("the local result of %s cannot be used: %s", target, local.Problem), "leave --use-local-result out to run the step again in the mesh")
	case o.useLocalResult || local == nil:
		return local, nil
	}
	readLine := a.terminalInput()
	ask := readLine != nil && !o.yes
	warning := fmt.Sprintf("warning: %s has succeeded on this machine, and will run again in the mesh, so its effects happen twice.", target)
	switch {
	case local.Problem != "":
		a.say("%s Its local result cannot be used: %s", warning, local.Problem)
		if ask {
			return nil, a.askUser("run it again")
		}
		return nil, nil
	case !ask:
		a.say("%s --use-local-result avoids that.", warning)
		return nil, nil
	}
	a.say("%s", warning)
	fmt.Fprint(a.stderr, "Do you want to [u]se the local result instead, [r]un it again, or [c]ancel? [u/r/C] ")
	answer, err := readLine()
	switch answer = strings.ToLower(strings.TrimSpace(answer)); {
	case err == nil && (answer == "u" || answer == "use"):
		return local, nil
	case err == nil && (answer == "r" || answer == "run"):
		return nil, nil
	}
	return nil, clierr.Failed(errors.New("nothing was changed"))
}

// upload sends the blobs of the result to the mesh.
func (r *localResult) upload(ctx context.Context, c *client.Client, b *workbench) error {
	var value struct {
		Key        string
		References []struct{ BlobKey string }
	}
	if err := json.Unmarshal([]byte(r.Value), &value); err != nil {
		return fmt.Errorf("read the local result: %w", err)
	}
	keys := []string{value.Key}
	for _, ref := range value.References {
		keys = append(keys, ref.BlobKey)
	}
	for _, key := range keys {
		if key == "" {
			continue
		}
		content, err := os.ReadFile(b.own("blobs", filepath.Base(key)))
		if err != nil {
			return fmt.Errorf("read the local result: %w", err)
		}
		if err := store(ctx, c, key, content); err != nil {
			return err
		}
	}
	return nil
}
