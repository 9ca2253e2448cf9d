package config

import "testing"

func TestConfigSecured(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		config Config
		want   bool
	}{
		{Config{}, false},
		{Config{Bind: "127.0.0.1"}, false},
		{Config{Bind: "10.0.0.1"}, true},
		{Config{Bind: "0.0.0.0"}, true},
		{Config{Bind: "10.0.0.1", Insecure: true}, false},
		{Config{Bind: "10.0.0.1", BehindProxy: []string{"10.0.0.2"}}, true},
		{Config{BehindProxy: []string{"127.0.0.1"}}, true}, // the proxy admits remote clients
	} {
		if got := tt.config.Secured(); got != tt.want {
			t.Errorf("%+v: Secured() = %v", tt.config, got)
		}
	}
}
