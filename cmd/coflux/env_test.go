package main

import (
	"fmt"
	"strings"
	"testing"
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
