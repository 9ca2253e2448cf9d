// Package replay tests what runs again after a crash, a retry, a cancellation or a change of code.
package replay
