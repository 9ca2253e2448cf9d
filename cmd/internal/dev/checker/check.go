package checker

import "fmt"

// Status is the outcome of checking an invariant against a history.
type Status string

// Possible values of Status.
const (
	OK         Status = "ok"
	Violated   Status = "violated"
	NotChecked Status = "not checked"
)

// Verdict is the result of checking one invariant.
type Verdict struct {
	Invariant, Description string
	Status                 Status
	// Checked is the number of individual checks performed.
	Checked int
	// Problems describes at most maxProblems of the Found violations.
	Problems []string
	Found    int
}

const maxProblems = 20

// checkResult accumulates the results of one check.
type checkResult struct {
	checked  int
	found    int
	problems []string
}

func (f *checkResult) countChecked() { f.checked++ }

func (f *checkResult) addProblem(format string, args ...any) {
	f.found++
	if len(f.problems) < maxProblems {
		f.problems = append(f.problems, fmt.Sprintf(format, args...))
	}
}

// checks lists the invariants and the functions that check them.
var checks = []struct {
	invariant, description string
	check                  func(*History, *checkResult)
}{
	{"I1", "an acknowledged submit survives", checkAcknowledged},           // submits.go
	{"I2", "everything has a cause", checkCauses},                          // submits.go
	{"I3", "one run per idempotency key", checkKeys},                       // submits.go
	{"I4", "the first result is final", checkResults},                      // results.go
	{"I5", "at most one body per execution", checkAtMostOnce},              // attempts.go
	{"I6", "fenced sessions change nothing", checkFencing},                 // stream.go
	{"I7", "every execution terminates", checkTermination},                 // results.go
	{"I8", "a handle yields its own child's outcome", checkHandles},        // results.go
	{"I9", "cancellation reaches all descendants", checkCancellation},      // stream.go
	{"I10", "attempts as configured", checkAttempts},                       // attempts.go
	{"I11", "a link points to an identical call", checkLinks},              // links.go
	{"I13", "default reads are linearizable", checkLinearizable},           // linear.go
	{"I14", "replicas at the same index are equal", checkDigestsAndFinals}, // results.go
}

// Check checks all invariants against h.
func Check(h *History) []Verdict {
	var out []Verdict
	for _, c := range checks {
		f := &checkResult{}
		c.check(h, f)
		v := Verdict{Invariant: c.invariant, Description: c.description, Status: OK, Checked: f.checked, Problems: f.problems, Found: f.found}
		if f.checked == 0 {
			v.Status = NotChecked
		}
		if f.found > 0 {
			v.Status = Violated
		}
		out = append(out, v)
	}
	return out
}
