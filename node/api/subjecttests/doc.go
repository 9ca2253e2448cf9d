// Package subjecttests has the tests of the API's subjects, in files that start with the subject's
// name. Each test needs the whole server, so one package links it once instead of once per subject.
package subjecttests
