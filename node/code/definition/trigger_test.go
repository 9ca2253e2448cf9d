package definition

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseSource(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		`{"kind":"files","what":["/a/*"],"every":1000,"node":"scan.example.com"}`: "map[node:[scan-example-com]]",
		`{"kind":"files","what":["a/*"],"every":1000}`:                            "must start with / or s3://",
		`{"kind":"files","what":["s3://*/a"],"every":1000}`:                       "a bucket name cannot contain wildcards",
		`{"kind":"function","what":["f"],"every":1}`:                              "at most once a second",
		`{"kind":"finished","what":["m/a"],"all":true,"failed":true}`:             "without failed",
		`{"kind":"finished"}`: "must list 1 to 100",
		`[]`:                  "is not an object",
	} {
		source, err := ParseSource([]byte(input))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(source.Requires)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", input, got, want)
		}
	}
}
