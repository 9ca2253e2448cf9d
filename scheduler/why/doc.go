// Package why follows the calls of a run to explain what it waits for, and to find the failures
// that nothing has received. It changes no state.
package why
