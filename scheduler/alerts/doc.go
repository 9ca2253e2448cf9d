// Package alerts evaluates alert rules, and commits the notifications that the leader sends.
package alerts
