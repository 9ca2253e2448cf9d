package mutation

import "testing"

// One build contains several bugs, and only the selected one has an effect.
func TestOnlyTheSelectedBugIsActive(t *testing.T) {
	suite := Suite{Packages: []string{"./node/testkit/mutation/testdata/sample"}, Bugs: []Bug{
		{"subtracts", "Total", file, "a + b", "a - b"},
		{"continues", "Total", file, "break loop", "continue loop"},
		{"stops early", "Total", file, "n > limit", "n > 5"},
		{"does nothing", "Reset", file, "*n = 0", ""},
		{"outside a function", "Total", file, "limit = 10", "limit = 20"},
	}}
	root := repoRoot(t)
	files, included := switchable(root, suite.Bugs)
	if len(included) != 4 || included["outside a function"] {
		t.Fatalf("the build includes %v", included)
	}
	shared := &build{root: root, dir: t.TempDir(), files: files}
	for _, b := range append(suite.Bugs[:4:4], Bug{}) {
		for _, test := range []string{"Total", "Reset"} {
			if out, passed := suite.run(t, shared, []string{"Test" + test}, b[0]); passed == (test == b[1]) {
				t.Errorf("Test%s with the bug %q: passed is %t\n%s", test, b[0], passed, out)
			}
		}
	}
}
