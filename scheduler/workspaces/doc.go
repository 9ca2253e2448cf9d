// Package workspaces creates, changes, pauses and archives workspaces.
package workspaces
