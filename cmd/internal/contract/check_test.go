package contract

import (
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/spf13/pflag"
)

func TestCheck(t *testing.T) {
	t.Parallel()
	const (
		oldest  = "# It was 1.\na | scenario | run | status: 1 -> 2\n"
		changed = "a | scenario | run | status: 1 -> 3\nb c | scenario | run | status: 2 -> 3\n"
	)
	unchanged := Transcript{{"run", Properties{"status": "2", "id": "string"}}}
	status3 := Transcript{{"run", Properties{"status": "3", "id": "string"}}}
	for name, tt := range map[string]struct {
		current                  Transcript
		differences, deletedFile string
		want                     string
	}{
		"listed":            {current: unchanged, differences: oldest},
		"additions":         {current: Transcript{{"new", nil}, {"run", Properties{"status": "2", "id": "string", "more": "1"}}}, differences: oldest},
		"unlisted":          {current: unchanged, want: "breaks compatibility with a | scenario | run | status: 1 -> 2"},
		"changed again":     {current: status3, differences: oldest, want: "breaks compatibility with a | scenario | run | status: 1 -> 3"},
		"property removed":  {current: Transcript{{"run", Properties{"status": "2"}}}, differences: oldest, want: "c | scenario | run | id: string -> gone"},
		"entry removed":     {differences: oldest, want: "c | scenario | run | gone"},
		"stale":             {current: unchanged, differences: oldest + "b | scenario | run | status: 1 -> 2\n", want: "does not occur: b |"},
		"frozen":            {current: status3, differences: "# Nicer.\n" + changed, want: "the behavior of c must be preserved"},
		"correction":        {current: status3, differences: correctionPrefix + " it was lost.\n" + changed},
		"no reason":         {current: unchanged, differences: "a | scenario | run | status: 1 -> 2\n", want: "below a comment"},
		"unknown part":      {current: unchanged, differences: oldest + "a | scene | run | gone\n", want: "is not COMMIT"},
		"unknown commit":    {current: unchanged, differences: oldest + "d | scenario | run | gone\n", want: "d is not in .ci/baseline"},
		"missing recording": {current: unchanged, differences: oldest, deletedFile: Dir + "/c/scenario.txt", want: "read the scenario recording of c"},
	} {
		repository := fstest.MapFS{
			".ci/baseline":           {Data: []byte("a\nb\nc\n")},
			Dir + "/a/scenario.txt":  {Data: []byte("run\n  status: 1\n")},
			Dir + "/b/scenario.txt":  {Data: []byte(unchanged.String())},
			Dir + "/c/scenario.txt":  {Data: []byte(unchanged.String())},
			Dir + "/differences.txt": {Data: []byte(tt.differences)},
		}
		delete(repository, tt.deletedFile)
		err := Check(repository, "scenario", tt.current.Lookup)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func TestFlags(t *testing.T) {
	t.Parallel()
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.Int("limit", 50, strings.Repeat("a description that wraps ", 9))
	set.BoolP("follow", "f", false, "keep printing")
	set.String("name", "this-host", "the `NAME`")
	want := Properties{"--limit": "value, default 50", "--follow": "switch", "-f": "switch", "--name": "value"}
	if got := Flags(set); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
