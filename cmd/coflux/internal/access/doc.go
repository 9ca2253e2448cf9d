// Package access has the commands for tokens, logins, identity providers, the audit log and desk
// links.
package access
