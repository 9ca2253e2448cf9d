// Package faults tests meshes under kills, partitions, damaged and full disks, and power failures.
// Tests that need root or a missing tool are skipped.
package faults
