package crontab

import (
	"strings"
	"testing"
)

func TestUserWarning(t *testing.T) {
	t.Parallel()
	if text := userMessage("root", "backup", "alpha"); !strings.Contains(text, "as root, not as backup.") {
		t.Error(text)
	}
}
