package pyexec

import (
	"context"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// HashTargets imports deployed code again in temporary processes, and returns its targets with their
// CodeHash. Ordinary imports omit it, because hashing reads everything that a function refers to.
func (cat *Catalog) HashTargets(ctx context.Context, code string) (targets []protocol.Target, err error) {
	cat.mu.Lock()
	c, err := cat.codebases.codebaseOf(protocol.Job{Code: code})
	cat.mu.Unlock()
	if err != nil {
		return nil, err
	}
	for _, module := range c.modules {
		imported := cat.importer.importWithEnv(ctx, c, module, cat.importer.currentEnv(ctx, c, module), "COFLUX_HASH_CODE=1")
		if imported.snapshot != "" {
			confine.RemoveTree(imported.snapshot)
		}
		if imported.reason != "" {
			return nil, errors.New(imported.reason)
		}
		targets = append(targets, imported.manifest.Targets...)
	}
	return slices.DeleteFunc(targets, func(t protocol.Target) bool { return t.CodeHash == "" }), nil
}
