// Package portable tests the portable backend on real nodes. It runs on macOS, and on Linux, where it
// hides what macOS lacks. It needs a Python with pytest, and uv on PATH.
package portable
