package client

import "testing"

func TestRaised(t *testing.T) {
	t.Parallel()
	userFrame := Frame{File: "/srv/flows/nightly.py", Line: 12}
	libraryFrame := Frame{File: "/srv/env/lib/python3.12/site-packages/pandas/io/parsers.py", Line: 1}
	extensionFrame := Frame{File: "pandas/_libs/parsers.pyx", Line: 4400}
	for _, c := range []struct {
		frames []Frame
		want   *Frame
	}{
		{nil, nil},
		{[]Frame{userFrame, libraryFrame, extensionFrame}, &userFrame},
		{[]Frame{userFrame, {File: "/usr/lib/python3/dist-packages/x.py"}, {File: "/usr/lib/python3.11/json/decoder.py"}}, &userFrame},
		{[]Frame{libraryFrame, extensionFrame, {Code: &userFrame.File}}, &extensionFrame},
	} {
		if got := Raised(c.frames); (got == nil) != (c.want == nil) || got != nil && *got != *c.want {
			t.Errorf("%v: %v", c.frames, got)
		}
	}
}
