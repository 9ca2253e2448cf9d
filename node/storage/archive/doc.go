// Package archive keeps finished runs on disk instead of in the tables.
//
// Five minutes after its end (--archive-after), the leader's Archiver writes a run into a file, together with up to a thousand others of its
// workspace. It stores the file like any blob, and only then asks the scheduler to remove the rows. A run that has changed meanwhile stays.
// The Archiver also merges small files, and removes runs that the settings of retention do not keep.
//
// Every node reads archived runs with its own Reader. A document is built from a view that has the archived run beside the tables, so
// there is one code for both. If a decision or a wait needs an archived run, the leader restores it first and then decides as always.
// A restored run stays in the tables for at least a minute.
//
// A run is in the tables exactly if it has a row there: until the last of its rows is removed, readers see each row once. If a file cannot
// be read, nothing is lost: requests that need it fail with a sentence and can be repeated.
//
// Rows, settings and requests of the scheduler call an archive file a pack.
package archive
