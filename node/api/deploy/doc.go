// Package deploy has the handlers for deployments, rollbacks, environment variables and the code of
// workers.
package deploy
