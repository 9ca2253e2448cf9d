// Package access has the handlers for tokens, logins, identity providers, the audit log and the
// desk.
package access
