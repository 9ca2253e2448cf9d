// Package packs moves finished runs from the tables to archive files, restores them, and deletes
// expired data.
package packs
