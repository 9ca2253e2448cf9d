// Package values has the commands for values, files, assets and blobs, and the arguments that
// contain them.
package values
