// Package values has the handlers for values, files, assets and blobs, and the arguments that
// contain them.
package values
