// Package runs decides the requests that act on runs: rerunning a step, cancelling, labelling, and
// submitting many runs at once. A single submission is [core.SubmitRun], because the core starts runs too.
package runs
