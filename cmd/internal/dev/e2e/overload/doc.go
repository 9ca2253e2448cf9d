// Package overload tests that tasks cannot take a mesh down. Each scenario runs on all three nodes at
// once, beside bystanders and a stream of submissions.
package overload
