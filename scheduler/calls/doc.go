// Package calls decides the calls, questions and events of a running function. It matches them with
// earlier ones, and keeps the history that a durable attempt replays.
package calls
