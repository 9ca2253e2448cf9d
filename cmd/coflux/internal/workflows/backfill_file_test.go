package workflows

import (
	"strings"
	"testing"
)

func parseOrders(text string) (eachArgument, error) {
	return parseEach("order=@orders.csv", func(string) (string, error) { return text, nil })
}

func TestEachFileHasOnlyItsValues(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"plain":            "A-17\nB-204\n",
		"one line":         "A-17, B-204\n",
		"trailing commas":  "A-17,\nB-204,\n",
		"header":           "order_id\nA-17\nB-204",
		"separator hint":   "sep=,\norder\nA-17\nB-204",
		"quoted header":    "\"Order No.\"\nA-17\nB-204",
		"another ID":       "invoiceId\nA-17\nB-204",
		"duplicates":       "A-17\nB-204\nA-17\n\"B-204\"",
		"comments":         "# May, \"late\nA-17\n// B-1\n-- B-2\n#\nB-204",
		"semicolons":       "sep=;\nRefunds, May 2026;\n;\nCustomer;Order\nMiller, Ann;A-17\nBerg;B-204",
		"quoted columns":   "\"id\",\"name\"\n\"A-17\",\"Miller\"\n\"B-204\",\"Berg\"",
		"tabs":             "order id\torder\rx\tA-17\ry\tB-204\r",
		"totals":           "order;amount\nA-17;1\nSubtotal;1\nB-204;2,5\nTotal;3,5",
		"count":            "A-17\nB-204\nTotal: 2",
		"two exports":      "order\nA-17\n\ufefforder\nB-204",
		"fence":            "```text\nA-17\nB-204\n```",
		"psql":             "shop=# select ref from refunds;\n  ref\n-------\n A-17\n B-204\n(2 rows)\n",
		"psql columns":     " order | name\n-------+------\n A-17  | a, b\n B-204 |\n(2 rows)\n",
		"mysql":            "+-------+\n| ref   |\n+-------+\n| A-17  |\n| B-204 |\n+-------+\n2 rows in set (0.00 sec)",
		"mysql, no header": "+-------+\n| A-17  |\n| B-204 |\n+-------+",
		"Markdown":         "| n | **Order** |\n|:--|--:|\n| 1 | A-17 |\n| 2 | B-204 |",
	} {
		each, err := parseOrders(text)
		if got := strings.Join(each.values, " "); err != nil || got != "A-17 B-204" {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}

func TestEachFileKeepsUnusualValues(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"#1001\n#1002",
		"New York\nParis\nsum",
		"\"007\"\n\"Doe, Jane 2\"\n\" 3;x\"",
		"{\"id\": 1, \"tags\": [\"a\"]}\n[1, 2]",
		"24\" screen\n27\" screen",
		"\"main\"\nv1\nv2",
		"A-17\n\"# 5\"\n\"Total 2\"",
		"2026-01-01 10:00\n2026-01-01 11:00",
		"-1\n--2",
	} {
		each, err := parseOrders(text)
		if got := strings.Join(each.values, "\n"); err != nil || got != text || len(each.notes) > 0 {
			t.Errorf("%q: got %q, %q and %v", text, got, each.notes, err)
		}
	}
}

func TestEachFileNamesAmbiguousLines(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"A-17;Miller\nB-204;Berg":           `line 1: "A-17, Miller" has several columns`,
		"A-17\nB-204|Berg":                  "line 2: \"B-204|Berg\" has several columns",
		"A-17   Miller\nB-204  Berg":        "line 1: \"A-17   Miller\" has several columns",
		"order,name\nA-17,Miller, Ann":      "line 2: \"A-17, Miller, Ann\" has more columns",
		"customer_id,amount\n7,1":           "line 1: \"customer_id, amount\" has several columns",
		"order id,order no\n1,2":            "line 1: it is unclear which of the 2 columns",
		"name,order\nMiller,A-17\nBerg,":    `line 3: the column "order" is empty`,
		"Bestellung\nA-17\nB-204":           `line 1: "Bestellung" may be a header`,
		"\"Bestellung\"\n\"A-17\"":          `line 1: "Bestellung" may be a header`,
		"Refunds\norder\nA-17":              `line 2: "order" may not be a value`,
		"id\nen\nde":                        `line 1: "id" may be a header`,
		"Refunds of May 2026\nA-17":         "line 1: \"Refunds of May 2026\" may not be a value",
		"A-17\nB-204\nEND":                  `line 3: "END" may not be a value`,
		"A-17\n#B-204":                      `line 2: "#B-204" may not be a value`,
		"eu # first\nus # second":           `line 1: "eu # first" may not be a value`,
		"- eu\n- us":                        `line 1: "- eu" may not be a value`,
		"A-17\nNULL\nB-204":                 `line 2: "NULL" may not be a value`,
		"[\n1,\n2,\n3]":                     `line 1: "[" may`,
		"order;sum\nAnn;1\nTotal Oil;1":     `line 3: "Total Oil" may not be a value`,
		"order;sum\nAnn;1\nPrinted by Joe;": `line 3: "Printed by Joe" may not be a value`,
		"17\n1.23457E+15":                   "line 2: a spreadsheet has rounded",
		"order,name\n":                      "no values",
		"order\n":                           "no values",
		"# nothing":                         "no values",
	} {
		if each, err := parseOrders(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q and %v, want %s", text, each.values, err, want)
		}
	}
}

func TestEachReportsWhatItSkips(t *testing.T) {
	t.Parallel()
	each, err := parseOrders("order\nA-17\nB-204\nA-17")
	want := `skipped line 1 as a title, a header or a total: "order"` + "\n" +
		`skipped 1 duplicate, such as "A-17": each value runs once`
	if got := strings.Join(each.notes, "\n"); err != nil || got != want {
		t.Errorf("got %s and %v", got, err)
	}
}
