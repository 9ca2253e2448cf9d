// Package schema validates JSON against the JSON Schemas of inputs, without ever fetching anything.
package schema
