package support

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/trust"
)

func TestMask(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"use " + trust.NewToken(trust.APIPrefix, trust.Fingerprint{}).Text():  "use cflx_***",
		"use " + trust.NewToken(trust.JoinPrefix, trust.Fingerprint{}).Text(): "use cflj_***",
		`error="postgres://ann:p@ss@db/shop refused"`:                         `error="postgres://***@db/shop refused"`,
		`Post "https://chat.example.com/services/T1/B2/abc": timeout`:         `Post "https://chat.example.com/***": timeout`,
		"https://ann:pw@example.com?sig=1 failed":                             "https://***@example.com/*** failed",
		"path=/hooks/Habc/s3cret status=404":                                  "path=/hooks/*** status=404",
		`DB_PASSWORD = "hunter2"`:                                             `DB_PASSWORD = ***`,
		`{"api_key":"abc","n":1}`:                                             `{"api_key":***,"n":1}`,
		`{'password': 'two words', 'user': 'ann'}`:                            `{'password': ***, 'user': 'ann'}`,
		`error="password=\"two words\" is wrong"`:                             `error="password=*** is wrong"`,
		"api_key: k Authorization: Bearer t":                                  "api_key: *** Authorization: Bearer ***",
		"Authorization: Token t":                                              "Authorization: Token ***",
		`{'password': b'x'} ('password', 'y')`:                                `{'password': ***} ('password', ***)`,
		"password: hunter2":                                                   "password: ***",
		"run --api-key=abc --db-password abc -v":                              "run --api-key=*** --db-password *** -v",
		"Server=db;Pwd=abc;Port=1":                                            "Server=db;Pwd=***;Port=1",
		"postgres://ann:a/b@db":                                               "postgres://***@db",
		`failed:\nhttps://chat.example.com/services/abc`:                      `failed:\nhttps://chat.example.com/***`,
		"Authorization: Bearer eyJhbGciOiJFZERTQSJ9.e30.c2ln":                 "Authorization: Bearer ***",
		"serving module: module=shop s3://bucket/values http://10.0.0.1:7777": "serving module: module=shop s3://bucket/values http://10.0.0.1:7777",
	} {
		if got := Mask(text); got != want {
			t.Errorf("Mask(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestLogKeepsLastCompleteLines(t *testing.T) {
	t.Parallel()
	var l Log
	for n := range 100_000 {
		fmt.Fprintf(&l, "line %d token=abc\n", n)
	}
	text := l.String()
	if len(text) > maxLog || len(text) < maxLog/2 || len(l.text) > 2*maxLog {
		t.Errorf("%d bytes returned, %d retained", len(text), len(l.text))
	}
	if !strings.HasPrefix(text, "line ") || !strings.HasSuffix(text, "line 99999 token=***\n") {
		t.Errorf("the log is %.30q ... %q", text, text[len(text)-30:])
	}
}
