// Package periods records which work of a workflow is done, and decides which is outdated. See DESIGN.md.
package periods
