//go:build !portable

package confine

import (
	"strings"
	"testing"
)

// The error explains why Python cannot run as a user.
func TestFindUser(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"no-such-user": `user "no-such-user" does not exist`, "root": "can read all of this program's files"} {
		if _, err := FindUser(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
