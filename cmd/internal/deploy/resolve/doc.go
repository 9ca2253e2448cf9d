// Package resolve chooses the Python and the wheels of a deployment, from a project's files and its
// virtual environment.
package resolve
