package state

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSignaturePositions(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(filepath.Join("testdata", "signatures.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Case      string
		From, To  Signature
		Positions []int
	}
	if err := json.Unmarshal(data, &cases); err != nil || len(cases) == 0 {
		t.Fatalf("%d cases: %v", len(cases), err)
	}
	for _, tt := range cases {
		if got := tt.From.Positions(tt.To); !slices.Equal(got, tt.Positions) {
			t.Errorf("%s: the positions are %v, want %v", tt.Case, got, tt.Positions)
		}
		if got := NewSignature(tt.To.Parameters()); got != tt.To {
			t.Errorf("%s: %s is written as %s", tt.Case, tt.To, got)
		}
	}
}
