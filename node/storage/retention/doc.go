// Package retention measures the disk space of finished runs, and frees it.
//
// The leader surveys all runs: those in the tables from their rows, and archived ones from a cached
// inventory of each file. Nothing is counted in the replicated state, so the numbers cannot drift,
// and they cover what earlier versions have stored. A blob counts once, for the newest run that has
// it, and not at all while it is in use.
//
// A plan follows from a survey and the settings alone, so a preview shows what will happen. To apply
// it, the runs are archived, and their files are rewritten without the deleted runs and the expired
// values. This package removes no blob: garbage collection does, once nothing refers to it.
//
// The limits on the age, number and size of archived records are in package archive.
package retention
