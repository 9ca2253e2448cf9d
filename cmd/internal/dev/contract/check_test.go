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
		step   = "# Upgrade step: expect 3.\n"
		change = "scenario | run | status: 2 -> 3\n"
	)
	withStatus := func(status string) Transcript {
		return Transcript{{"run", Properties{"status": status, "id": "string"}}}
	}
	recorded := withStatus("2")
	extended := Transcript{{"new", nil}, {"run", Properties{"status": "2", "id": "string", "more": "1"}}}
	for name, tt := range map[string]struct {
		current                   Transcript
		breaks, deletedFile, want string
	}{
		"unchanged":         {current: recorded},
		"listed":            {current: withStatus("3"), breaks: step + change},
		"additions":         {current: extended},
		"unlisted":          {current: withStatus("3"), want: change},
		"changed again":     {current: withStatus("4"), breaks: step + change, want: "status: 2 -> 4"},
		"property removed":  {current: Transcript{{"run", Properties{"status": "2"}}}, want: "id: string -> gone"},
		"entry removed":     {want: "scenario | run | gone"},
		"stale":             {current: recorded, breaks: step + change, want: "does not occur"},
		"no upgrade step":   {current: withStatus("3"), breaks: step + "\n# Nicer.\n" + change, want: "must start"},
		"unknown part":      {current: recorded, breaks: step + "scene | run | gone\n", want: "is not PART"},
		"missing recording": {current: recorded, deletedFile: Dir + "/a/scenario.txt", want: "read the scenario"},
	} {
		repository := fstest.MapFS{
			".ci/baseline":          {Data: []byte("a\n")},
			Dir + "/a/scenario.txt": {Data: []byte(recorded.String())},
			breaksFile:              {Data: []byte(tt.breaks)},
		}
		delete(repository, tt.deletedFile)
		err := Check(repository, "scenario", tt.current.Lookup)
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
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
