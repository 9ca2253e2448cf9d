// Package rig is the harness of the scheduler's tests: one replica whose leader commits every
// decision, and builders for common requests.
package rig
