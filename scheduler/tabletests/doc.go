// Package tabletests has the table tests of the scheduler's packages, in files that start with the
// package's name. Each test needs the whole scheduler, so one package links it only once.
package tabletests
