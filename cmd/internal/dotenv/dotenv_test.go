package dotenv

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func lookup(name string) (string, bool) { return "outer", name == "OUTER" }

func TestParse(t *testing.T) {
	t.Parallel()
	f := Parse("\ufeff# shop\r\nexport A = b c # note\r\nKEY=\"one\\ntwo\r\nthree\"\r\nnot valid\r\nRAW='$A\\n'\r\nURL=${A}/${OUTER}/${NONE:-x}${GONE}\r\nBARE\r\nHASH=a#b\r\n", lookup)
	want := map[string]string{"A": "b c", "KEY": "one\ntwo\nthree", "RAW": `$A\n`, "URL": "b c/outer/x", "HASH": "a#b"}
	if !maps.Equal(f.Values, want) || !slices.Equal(f.InvalidLines, []int{5}) || !slices.Equal(f.External, []string{"OUTER", "GONE"}) {
		t.Errorf("got %#v", f)
	}
}

const pythonReader = `import io, json, logging, sys
from dotenv import dotenv_values
logging.disable()
read = lambda text: dotenv_values(stream=io.StringIO(text, newline=None))
json.dump([{k: v for k, v in read(text).items() if v is not None} for text in json.load(sys.stdin)], sys.stdout)`

func TestAgreesWithPythonDotenv(t *testing.T) {
	t.Parallel()
	python := os.Getenv("COFLUX_TEST_PYTHON")
	if python == "" || exec.Command(python, "-c", "import dotenv").Run() != nil {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with python-dotenv")
	}
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"\nA=", "\nB = ", "\nexport C=", "\r\nA=", "\n", " ", "\t", "x", "é", "=", "#", " #", "'", "'", `"`, `"`, `\`, `\n`, `\"`, "$A", "${A}", "${B:-d}", "${OUTER}", "${", "}", ":", "\n'B'="}
	texts := make([]string, 5000)
	for i := range texts {
		var text strings.Builder
		for range 1 + random.IntN(12) {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		texts[i] = text.String()
	}
	input, _ := json.Marshal(texts)
	cmd := exec.Command(python, "-c", pythonReader)
	cmd.Stdin, cmd.Stderr, cmd.Env = bytes.NewReader(input), os.Stderr, []string{"OUTER=outer", "PYTHONUTF8=1"}
	out, err := cmd.Output()
	var want []map[string]string
	if err != nil || json.Unmarshal(out, &want) != nil || len(want) != len(texts) {
		t.Fatalf("%v: %s", err, out)
	}
	for i, text := range texts {
		if got := Parse(text, lookup).Values; !maps.Equal(got, want[i]) {
			t.Errorf("%q gives %q, want %q", text, got, want[i])
		}
	}
}
