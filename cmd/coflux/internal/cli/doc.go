// Package cli has what the commands of all subjects use: settings, clients, output, prompts and
// errors.
package cli
