// Package schema validates JSON against the JSON Schemas of inputs. It never fetches external
// schemas.
package schema
