package client

import (
	"encoding/csv"
	"strings"
	"testing"
)

func TestCSVEscapesSpreadsheetFormulas(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"shop/report": "shop/report", "Jörg, \"J\"": "Jörg, \"J\"", "team=a-b": "team=a-b", "": "",
		"=1+1": "'=1+1", "@ann": "'@ann", "007": "'007", " =1": "' '=1", "a=b; =1+1": "a=b; '=1+1",
	} {
		var file strings.Builder
		if err := (Costs{By: "person", Rows: []Cost{{Name: name, MemoryTrend: new(-5)}}}).WriteCSV(&file); err != nil {
			t.Fatal(err)
		}
		text, hasBOM := strings.CutPrefix(file.String(), "\ufeff")
		lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
		if err != nil || !hasBOM || lines[1][0] != want || lines[1][10] != "-5" {
			t.Errorf("%q: %q, %v", name, lines, err)
		}
	}
}
