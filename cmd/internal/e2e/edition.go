package e2e

import (
	"os"
	"strings"
)

// UsesEdition reports that every project of a test has the edition, as in the shard of that name.
var UsesEdition = os.Getenv("COFLUX_TEST_EDITION") == "1"

const settingsFile = "pyproject.toml"

// withEdition adds the edition to the text of a pyproject.toml, unless it has one.
func withEdition(text string) string {
	const table = "[tool.coflux]\n"
	if strings.Contains(text, "edition") {
		return text
	}
	if !strings.Contains(text, table) {
		text += "\n" + table
	}
	return strings.Replace(text, table, table+"edition = \"2027\"\n", 1)
}
