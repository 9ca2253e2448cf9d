// Package deploy has the commands for projects, deployments, rollbacks, environment variables and
// scripts, and coflux fix.
package deploy
