package values

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// On a terminal, tables and strings are printed in readable form. For other values, and when the
// output is a pipe, the caller prints JSON.
func TestResultsOnATerminal(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	const frame = `{"type":"ref","index":0,"table":{"columns":["region","revenue"],"rows":[["eu",0.5],[null,12],["two\nlines",true]],"total":1200,"width":2}}`
	const table = "region     revenue\neu         0.5\n           12\ntwo lines  true\n3 of 1200 rows\n"
	dict := func(items string) string { return `{"type":"dict","items":[` + items + `]}` }
	for data, want := range map[string]string{
		frame:                   table,
		`"one\n\u001b[2Jtwo\n"`: "one\n\\x1b[2Jtwo\n",
		dict(`"stores",` + frame + `,"total",3.5,7,"text"`):                                                    "stores:\n" + table + "\ntotal: 3.5\n7: \"text\"\n",
		"[" + dict(`"n",1,"day",{"type":"date","value":"2026-01-02"}`) + "," + dict(`"n",22,"day",null`) + "]": "n   day\n1   2026-01-02\n22\n",
		"[" + strings.Repeat(dict(`"n",1`)+",", 149) + dict(`"n",1`) + "]":                                     "n\n" + strings.Repeat("1\n", 100) + "100 of 150 rows\n",
		"[" + dict(`"a",1`) + "," + dict(`"b",1`) + "]":                                                        "",
		"[" + dict(`"a",[1]`) + "," + dict(`"a",[2]`) + "]":                                                    "",
		dict(`"a",1`): "", `{"type":"ref","index":0}`: "", `[1,2]`: "", `"text\n"`: "", `null`: "", `{`: "",
	} {
		result := &client.Result{Type: client.ResultCached, Result: &client.Result{Type: client.ResultValue, Value: &client.Value{Type: "raw", Data: json.RawMessage(data)}}}
		a, stdout, _ := clitest.TerminalApp(n, 24)
		if shown, err := PrintReadable(t.Context(), a, nil, "", result); err != nil || shown != (want != "") {
			t.Errorf("%.80s: printReadable() = %v, %v", data, shown, err)
		}
		if diff := cmp.Diff(want, clitest.PlainText(stdout.String())); diff != "" {
			t.Errorf("%.80s: %s", data, diff)
		}
		a.StdoutTTY = false
		if shown, _ := PrintReadable(t.Context(), a, nil, "", result); shown {
			t.Errorf("%.80s: output to a pipe is not JSON", data)
		}
	}
}

// TestWideTableReportsHiddenColumns checks that hidden columns are counted, and that rows from
// another program may be too long or too short.
func TestWideTableReportsHiddenColumns(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, stdout, _ := clitest.TerminalApp(n, 24)
	var table dataTable
	if err := json.Unmarshal([]byte(`{"columns":["the first one","the second one","the third one","the fourth one","the fifth one","the sixth one"],"rows":[[1,2,3,4,5,6,7],[8]],"total":2,"width":3000}`), &table); err != nil {
		t.Fatal(err)
	}
	if err := printDataTable(a, &table); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("the first one  the second one  the third one  the fourth one  the fifth one\n"+
		"1              2               3              4               5\n8\n5 of 3000 columns\n", clitest.PlainText(stdout.String())); diff != "" {
		t.Error(diff)
	}
}
