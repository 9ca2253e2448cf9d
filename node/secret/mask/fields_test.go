package mask

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

const serviceAccount = `{"type": "service_account", "project_id": "shop-production", "client_id": "104729365018273645091",
	"private_key_id": "0f1e2d3c4b5a69788796a5b4c3d2e1f0", "token_uri": "https://oauth2.example.com/token",
	"private_key": "-----BEGIN PRIVATE KEY-----\nfirst-line-of-key\nsecond-line-of-key\n-----END PRIVATE KEY-----\n"}`

func TestOnlyCredentialsInsideSecretsAreMasked(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ secret, hidden, visible string }{
		{serviceAccount, "second-line-of-key", "service_account shop-production 104729365018273645091"},
		{serviceAccount, "first-line-of-key", "0f1e2d3c4b5a69788796a5b4c3d2e1f0 https://oauth2.example.com/token"},
		{"\ufeff" + `[{"web": {"clientSecret": "a\"b\u00e4cdefg"}}]`, `a"bäcdefg`, "clientSecret"},
		{"{\r\n\"password\": 12345678,\r\n\"host\": \"db.example.com\"\r\n}", "12345678", "db.example.com"},
		{`{"primaryKey": "a1b2c3d4e5f6a7b8c9", "sort_key": "customer_id"}`, "a1b2c3d4e5f6a7b8c9", "customer_id"},
		{`{"api_keys": {"eu": "a1b2c3d4e5f6a7b8c9"}, "public_key": "9z8y7x6w5v4u3t2s1"}`, "a1b2c3d4e5f6a7b8c9", "9z8y7x6w5v4u3t2s1"},
		{`{"url": "redis://:hunter2hunter2@cache.internal"}`, "hunter2hunter2", "cache.internal"},
		{`{"Authorization": "Bearer hunter2hunter2"}`, "hunter2hunter2", "Authorization"},
		{"mongodb://reporting:p%40ssw0rd!@a:1,b:2/warehouse", "p@ssw0rd!", "reporting warehouse"},
		{"postgresql://reporting:50%/of#it@x@db/warehouse", "50%/of#it@x", "reporting warehouse"},
		{"https://example.com:8443/users/ann@example.com?api_key=hunter2%2Fx&region=eu-central", "hunter2/x", "8443/users/ann eu-central"},
		{"https://a1b2c3d4e5f6a7b8c9@errors.example.com/7", "a1b2c3d4e5f6a7b8c9", "errors.example.com"},
		{"jdbc:sqlserver://db;user=reporting;password=two words;encrypt=true", "two words", "reporting"},
		{"Driver={ODBC Driver 18};Uid=reporting;Pwd={a;b}}c=defg};Database=warehouse", "a;b}c=defg", "reporting warehouse"},
		{"AccountName=warehouse;AccountKey=aGVsbG8gd29ybGQ+/w==;EndpointSuffix=core.example", "aGVsbG8gd29ybGQ+/w==", "warehouse core.example"},
		{`host=db password='it\'s a secret' dbname=warehouse`, "it's a secret", "warehouse"},
		{"host=db password=hunter2hunter2 dbname=warehouse", "hunter2hunter2", "dbname=warehouse"},
		{"cache:6380,password=hunter2hunter2=,ssl=True", "hunter2hunter2=", "cache:6380"},
		{"https://hooks.example.com/T0/B0/a1b2c3d4e5f6a7b8c9d0e1f2", "a1b2c3d4e5f6a7b8c9d0e1f2", "hooks.example.com"},
		{"reporting/hunter2hunter2@db:1521/warehouse", "hunter2hunter2", "reporting warehouse"},
		{"reporting:hunter2hunter2@tcp(db)/warehouse", "hunter2hunter2", "reporting warehouse"},
	} {
		m := New(tt.secret)
		want := Placeholder + " " + tt.visible
		if got := m.Text(tt.hidden + " " + tt.visible); got != want {
			t.Errorf("%s: got %s, want %s", tt.secret, got, want)
		}
	}
}

func TestAnyURLEncodingIsMasked(t *testing.T) {
	t.Parallel()
	const secret = "p@ss wörd+/:%z!(1)"
	m := New(secret)
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var encoded strings.Builder
		for _, c := range []byte(secret) {
			forms := []string{string([]byte{c})}
			for _, format := range []string{"%%%02X", "%%%02x", "%%25%02X"} {
				forms = append(forms, fmt.Sprintf(format, c))
			}
			if c == ' ' {
				forms = append(forms, "+")
			}
			encoded.WriteString(forms[random.IntN(len(forms))])
		}
		text := fmt.Sprintf("100%% a%%20b:%s@db/%[1]s%%2", &encoded)
		if got := m.Text(text); got != "100% a%20b:***@db/***%2" {
			t.Fatalf("%s became %s", text, got)
		}
		if found, err := m.Scan(strings.NewReader(text)); !found || err != nil {
			t.Fatalf("Scan(%s) = %t, %v", text, found, err)
		}
	}
}

func TestWholeIgnoresFields(t *testing.T) {
	t.Parallel()
	whole := New(`{"password": "hunter2hunter2"}`, "postgres://joe:correct-horse@db").Whole()
	if got := whole.Text("hunter2hunter2 correct%2Dhorse correct-horse"); got != "hunter2hunter2 correct%2Dhorse ***" {
		t.Error(got)
	}
}

func BenchmarkText(b *testing.B) {
	m := New(serviceAccount)
	for name, text := range map[string]string{
		"line":         "processed 50 of the orders",
		"line percent": "processed 50% of the orders",
		"1MB":          strings.Repeat("processed 50 of the orders\n", 40_000),
		"1MB percent":  strings.Repeat("processed 50% of the order\n", 40_000),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				m.Text(text)
			}
		})
	}
}
