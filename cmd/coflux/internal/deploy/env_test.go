package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestParseEnvArguments(t *testing.T) {
	for args, want := range map[string]string{
		"A 1":     "map[A:1]",
		"A b=c":   "map[A:b=c]",
		"A=b=c":   "map[A:b=c]",
		"A= B=2":  "map[A: B:2]",
		"A":       `"A" has no value`,
		"A=1 2":   `"2" has no value`,
		"A one 2": `"A" has no value`,
		"A=1 A=2": "A is specified twice",
	} {
		vars, err := parseEnvArguments(strings.Fields(args))
		if got := fmt.Sprint(vars, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

func TestVariablesThatLookSecret(t *testing.T) {
	for variable, want := range map[string]bool{
		"DB_PASSWORD=x": true, "SECRET_KEY=x": true, "URL=postgresql+psycopg://joe:pw@db/shop": true,
		"DB_PASSWORD=": false, "TOKEN_URL=https://id.example/token": false, "URL=postgresql://joe@db:5432/shop": false,
	} {
		if looksSecret.MatchString(variable) != want {
			t.Errorf("%s: want %v", variable, want)
		}
	}
}

func TestDoubtfulClassifications(t *testing.T) {
	for want, variables := range map[string][]string{
		"--variable": {"PRIMARY_KEY=customer_id", "S3_KEY_PREFIX=exports/live", "TOKEN_URL=https://id.example/token", "PROXY_BYPASS=localhost"},
		"--secret":   {"API_KEYS=dummy-one,dummy-two", "GITHUB_PAT=dummy", "AUTH_HEADER=Bearer dummy-value", "STRIPE=a1b2c3d4e5f6a7b8c9", "CARD_PIN=4711", "SK=sk_test_dummyvalue"},
		"": {"DB_PASSWORD=correct-horse", "DB_PASS=correct-horse", "MAPS_KEY=a1b2c3d4e5f6a7b8c9", "URL=postgresql://joe:pw@db/shop",
			"REGION=eu-central-1", "USE_AUTH=true", "MAX_TOKENS=4096", "API_KEYS=", "DATA_PATH=/srv/exports2026/quarterlyreports2026"},
	} {
		for _, variable := range variables {
			name, value, _ := strings.Cut(variable, "=")
			got := strings.Join(classificationWarnings(map[string]string{name: value}, false), "")
			if want == "" && got != "" || want != "" && (!strings.HasSuffix(got, want+" "+name) || strings.Contains(got, value)) {
				t.Errorf("%s: got %q, want %s", variable, got, want)
			}
		}
	}
}

func TestEnvFileEncodings(t *testing.T) {
	for content, want := range map[string]string{
		"\ufeffA=Bäckerei\r\n":    "map[A:Bäckerei]",
		"# B\xe4ckerei\nA=1":      "map[A:1]",
		"A=B\xe4ckerei":           "Windows-1252",
		"A=\"B\xe4ckerei\\n\"":    "Windows-1252",
		"A='B\xe4ckerei'":         "Windows-1252",
		"\xff\xfeA\x00=\x001\x00": "UTF-16",
		"\x00A\x00=\x001":         "UTF-16",
	} {
		path := filepath.Join(t.TempDir(), ".env")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(new(EnvImportOptions).read(&cli.App{}, path)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", content, got, want)
		}
	}
}
