// Package auth manages tokens, OpenID issuers, secrets, and the runs of the desk (self-service
// forms).
package auth
