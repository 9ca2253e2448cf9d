// Package pools decides when to launch and stop the workers of a pool.
package pools
