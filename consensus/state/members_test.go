package state

import "testing"

func TestActualVersion(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		reported string
		schema   int
		want     string
	}{
		{"", 0, ""},
		{"0.1.0", 2, "0.1.0"},
		{"0.1.0", 3, "0.2.0"},
		{"0.1.0+71f8ef24fb", 3, "0.2.0+71f8ef24fb"},
		{"0.3.0-dev", 3, "0.3.0-dev"},
		{"0.3.0-dev", 4, "0.3.0"},
		{"0.3.0-dev+e7d9da1723", 4, "0.3.0+e7d9da1723"},
		{"0.3.0-dev+e7d9da1723.modified", 4, "0.3.0+e7d9da1723.modified"},
		{"0.3.0-dev+a2b865dd00", 4, "0.3.0-dev+a2b865dd00"},
		{"0.4.0-dev", 4, "0.4.0-dev"},
		{"0.4.0-dev", 5, "0.4.0"},
		{"0.4.0-dev+f4ae0209", 5, "0.4.0+f4ae0209"},
		{"0.4.0-dev+45ede202", 5, "0.4.0-dev+45ede202"},
		{"0.5.0-dev", 5, "0.5.0-dev"},
		{"0.5.0-dev", 6, "0.5.0"},
		{"0.5.0-dev+f643f01f", 6, "0.5.0+f643f01f"},
		{"0.5.0-dev+da5686ba", 6, "0.5.0-dev+da5686ba"},
		{"0.6.0-dev", 6, "0.6.0-dev"},
	} {
		if got := ActualVersion(tt.reported, tt.schema); got != tt.want {
			t.Errorf("ActualVersion(%q, %d) = %q, want %q", tt.reported, tt.schema, got, tt.want)
		}
	}
}
