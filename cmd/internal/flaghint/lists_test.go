package flaghint

import (
	"fmt"
	"testing"

	"github.com/spf13/pflag"
)

func TestTrimLists(t *testing.T) {
	t.Parallel()
	f := pflag.NewFlagSet("test", pflag.ContinueOnError)
	hosts, adapter, arguments := f.StringSlice("host", nil, ""), f.StringSlice("adapter", nil, ""), f.StringArray("arg", nil, "")
	err := f.Parse([]string{"--host=a, b ", "--adapter=a, b", "--arg=a= b "})
	TrimLists(f)
	if got := fmt.Sprintf("%q %q %q", *hosts, *adapter, *arguments); err != nil || got != `["a" "b"] ["a" " b"] ["a= b "]` {
		t.Errorf("%s, %v", got, err)
	}
}
