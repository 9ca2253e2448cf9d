package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/wire"
)

// checkVersion halts the worker if a node is older than the previous release. It asks each node only
// until that has passed, so that a failover needs no further request.
func (w *Worker) checkVersion(ctx context.Context, c *client.Client) error {
	if _, ok := w.supportedNodes.Load(c); ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wire.StallTimeout)
	defer cancel()
	doc, err := c.Discover(ctx)
	if err != nil {
		return fmt.Errorf("ask for the version of the node: %w", err)
	}
	if version := doc.Value.Node; isUnsupported(version) {
		err := &state.UnsupportedVersionError{Who: "the node at " + c.Node(), Version: "version " + version}
		w.halt(err)
		return err
	}
	w.supportedNodes.Store(c, true)
	return nil
}

// isUnsupported reports whether a version precedes the previous release. A custom build may report
// any string.
func isUnsupported(version string) bool {
	numbers := minorVersion(version)
	return numbers != nil && slices.Compare(numbers, minorVersion(state.BaselineRelease)) < 0
}

// minorVersion returns the first two numbers of a version, or nil if it has none.
func minorVersion(version string) []int {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d.", &major, &minor); err != nil {
		return nil
	}
	return []int{major, minor}
}
