// Package streams decides the requests that open a stream, append items to it, and merge its chunks.
package streams
