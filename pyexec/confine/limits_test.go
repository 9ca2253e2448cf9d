package confine

import (
	"strconv"
	"strings"
	"testing"
)

func TestParseLimits(t *testing.T) {
	t.Parallel()
	got, err := ParseLimits([]string{"memory=2G", "cpu=60", "files=1024"})
	if want := (Limits{2 << 30, 60, 1024}); err != nil || got != want {
		t.Errorf("%+v %v, want %+v", got, err, want)
	}
	for item, want := range map[string]string{
		"memory=2x":                  `"2x" is not a valid size: use a value such as 500M`,
		"memory=":                    `"" is not a valid size`,
		"memory=-1G":                 "is not a valid size",
		"memory=99999999999999T":     "is not a valid size",
		"memory=1M":                  "at least 32M",
		"cpu=fast":                   `"fast" is not an integer`,
		"cpu=0":                      "at least 1",
		"files=3":                    "at least 32",
		"disk=1":                     "valid limits are memory, cpu and files",
		"memory":                     `"" is not a valid size`,
		"files=99999999999999999999": "is not an integer",
	} {
		_, err := ParseLimits([]string{"cpu=1", item})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), strconv.Quote(item)) {
			t.Errorf("%s: %v", item, err)
		}
	}
}
