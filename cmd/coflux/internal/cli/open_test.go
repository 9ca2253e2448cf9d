package cli_test

import (
	"runtime"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestBrowser(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		env  map[string]string
		want []string
	}{
		{map[string]string{"DISPLAY": ":0"}, []string{"xdg-open"}},
		{map[string]string{"WAYLAND_DISPLAY": "wayland-0"}, []string{"xdg-open"}},
		{map[string]string{}, nil},
		{map[string]string{"DISPLAY": ":0", "SSH_CONNECTION": "10.0.0.7 5 10.0.0.1 22"}, nil},
		{map[string]string{"SSH_CONNECTION": "10.0.0.7 5 10.0.0.1 22", "BROWSER": "/opt/open-at-home --new:w3m"}, []string{"/opt/open-at-home", "--new"}},
	} {
		a := &cli.App{Env: func(name string) (string, bool) { value, set := c.env[name]; return value, set }}
		if got := a.Browser(); !slices.Equal(got, c.want) && (runtime.GOOS == "linux" || c.env["BROWSER"] != "") {
			t.Errorf("%v: got %q, want %q", c.env, got, c.want)
		}
	}
}
