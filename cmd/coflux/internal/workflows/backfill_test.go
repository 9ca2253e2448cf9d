package workflows

import (
	"io/fs"
	"strconv"
	"strings"
	"testing"
)

func TestParseEach(t *testing.T) {
	t.Parallel()
	orders := ""
	for order := 10480530; order <= 10480602; order++ {
		orders += " " + strconv.Itoa(order)
	}
	orders = orders[1:]
	for text, want := range map[string]string{
		"day=2024-02-28..2024-03-01": "day 2024-02-28 2024-02-29 2024-03-01",
		"month=2025-11..2026-02":     "month 2025-11 2025-12 2026-01 2026-02",
		"n=-1..2":                    "n -1 0 1 2",
		"n=008..011":                 "n 008 009 010 011",
		"n=8..011":                   "n 008 009 010 011",
		"n=-01..1":                   "n -01 000 001",
		"n=0..2":                     "n 0 1 2",
		"day=1848-02-29..1848-03-01": "day 1848-02-29 1848-03-01",
		"day=20261130..20261202":     "day 20261130 20261201 20261202",
		"n=20261198..20261200":       "n 20261198 20261199 20261200",
		"region=eu,us":               "region eu us",
		"n=3..1":                     "",
		"n=a..b":                     "",
		"n=1..5000":                  "",
		"day=":                       "",
		"":                           "",
		"order=10480530..10480602":   "order " + orders,

		"n= 1 .. 2":                   "n 1 2",
		"n=1..3,7":                    "",
		"r=eu, us,":                   "r eu us",
		"r=eu,us,eu":                  "r eu us",
		"r=eu\r\n\r\nus\r":            "r eu us",
		"r=eu\r,us\r":                 "r eu us",
		"r=a,b,\nc":                   "r a b c",
		`r=" a, b ","", 'c d',"1..2"`: `r " a, b " "" "c d" "1..2"`,
		`r=[1, 2],{"a": 1},[x]y,it's`: `r [1, 2] {"a": 1} [x]y it's`,
		"r=['eu', 'us']":              "",
		"r=a,,b":                      "",
		"r=,a":                        "",
		"r=,":                         "",
		"r=a,1\nb,2":                  "",
		"r=a\t1\nb\t2":                "",
		"r=caf\xe9":                   "",
		"id=@ids.txt":                 "id A-1 ../b",
		"id=-":                        "id A-1 ../b",
		"id=@missing.txt":             "",
		"user=@joe":                   "user @joe",
		"user=@a.b,@c":                "user @a.b @c",
	} {
		each, err := parseEach(text, readTestFile)
		if got := strings.TrimSpace(each.name + " " + strings.Join(each.values, " ")); err == nil && got != want || (err == nil) != (want != "") {
			t.Errorf("parseEach(%q) = %q, %v", text, got, err)
		}
	}
}

func readTestFile(path string) (string, error) {
	if path != "ids.txt" && path != "-" {
		return "", fs.ErrNotExist
	}
	return "ID\nA-1 \n\n../b\n", nil
}

// The default name must follow a file's content, and stay as released for a plain list or a range.
func TestEachIdentity(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"r=eu,us": "r=eu,us", "r=eu, us,": "r=eu,us", "n=1..3": "n=1..3", "id=@ids.txt": "id=A-1,../b"} {
		if each, err := parseEach(text, readTestFile); err != nil || each.identity != want {
			t.Errorf("parseEach(%q) = %+v, %v", text, each, err)
		}
	}
}

func TestUnsplitListsAreNoticed(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]bool{`["a","b"]`: true, "a;b": true, "a b c": true, "ids.txt": true, `"a;b"`: false, "New York": false, "a.txt,b.txt": false} {
		if each, err := parseEach("x="+list, nil); err != nil || each.mayBeUnsplit != want {
			t.Errorf("%s: %+v %v", list, each, err)
		}
	}
}
