// Package calls decides the calls, questions, events and once= claims of a running function. It
// matches them with earlier ones, and keeps the history that a durable attempt replays.
package calls
