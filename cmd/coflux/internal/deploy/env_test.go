package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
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

func TestClassifyVariables(t *testing.T) {
	for want, variables := range map[string][]string{
		"likely": {
			"DB_PASSWORD=x", "SECRET_KEY=x", "URL=postgresql+psycopg://joe:pw@db/shop", "DB_PASS=correct-horse",
			"ODBC=Server=a;Uid=u;Pwd=hunter2", "AUTH_HEADER=Bearer dummy-value", "SK=sk_test_dummyvalue",
			`ACCOUNT={"client_secret": "dummy"}`,
		},
		"possible": {
			"PRIMARY_KEY=customer_id", "TOKEN_URL=https://id.example/token", "API_KEYS=dummy-one,dummy-two",
			"GITHUB_PAT=dummy-value", "STRIPE=a1b2c3d4e5f6a7b8c9", "CARD_PIN=4711", "PLAN=Basic membership",
			"SLACK=https://hooks.example/services/T0/B0/a1b2c3d4e5f6a7b8c9",
		},
		"harmless": {
			"DB_PASSWORD=", "URL=postgresql://joe@db:5432/shop", "REGION=eu-central-1", "USE_AUTH=true", "USE_TOKEN=1",
			"MAX_TOKENS=4096", "API_KEYS=", "DATA_PATH=/srv/exports2026/quarterlyreports2026", "SORT_KEY=id",
			"MAIL=mailto:ann@example.com", "IMAGE=library/python@sha256",
		},
	} {
		for _, variable := range variables {
			name, value, _ := strings.Cut(variable, "=")
			got := "harmless"
			if dotenv.IsLikelySecret(name, value) {
				got = "likely"
			} else if dotenv.MayBeSecret(name, value) {
				got = "possible"
			}
			if got != want {
				t.Errorf("%s is %s, want %s", variable, got, want)
			}
		}
	}
}

func TestEnvFileEncodings(t *testing.T) {
	for content, want := range map[string]string{
		"\ufeffA=Bäckerei\r\n":    "map[A:Bäckerei]",
		"A=1\nB=B\xe4ckerei":      "line 2 is not UTF-8",
		"\xff\xfeA\x00=\x001\x00": "map[A:1]",
		"\x00A\x00=\x001":         "line 1 is not UTF-8",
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
