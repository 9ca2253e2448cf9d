// Package archive keeps finished runs on disk instead of in the tables.
//
// Five minutes after a run ends (--archive-after), the leader's Archiver writes it to a file,
// together with up to a thousand other runs of its workspace. It stores the file like any blob, and
// only then submits a scheduler request to remove the rows. A run that has changed in the meantime
// is kept. The Archiver also merges small files, and removes runs according to the retention
// settings.
//
// Every node reads archived runs with its own Reader. Documents are built from a view that combines
// the archived run with the tables, so the same code serves both. If a decision or a wait needs an
// archived run, the leader first restores it and then decides as usual. A restored run stays in the
// tables for at least a minute.
//
// A run is in the tables if and only if it has a row there: until the last of its rows is removed,
// readers see each row once. If a file cannot be read, nothing is lost: requests that need it fail
// with an error message and can be retried.
//
// In the scheduler's rows, settings and requests, an archive file is called a pack.
package archive
