package bytesize

import "testing"

func TestParseBinary(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{
		"0": 0, "7": 7, "7B": 7, "1e3": 1000, "1.5k": 1536, "25M": 25 << 20, "25MB": 25 << 20,
		"25Mi": 25 << 20, "500M": 500 << 20, "20G": 20 << 30, "2GiB": 2 << 30, "1TB": 1 << 40,
		"25 mb": 25 << 20, "1PiB": 1 << 50,
	} {
		if got, err := ParseBinary(text); err != nil || got != want {
			t.Errorf("ParseBinary(%q) = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "G", "-1", "1e30", "x", "NaN", "1,5G", "1.2.3", "1IB"} {
		if got, err := ParseBinary(text); err == nil {
			t.Errorf("ParseBinary(%q) = %d, want an error", text, got)
		}
	}
}

func TestFormat(t *testing.T) {
	t.Parallel()
	for n, want := range map[float64]string{0: "0 bytes", 1023: "1023 bytes", 1024: "1.0KiB", 5 << 20: "5.0MiB", 1 << 50: "1024.0TiB"} {
		if got := Format(n); got != want {
			t.Errorf("%v: %q, want %q", n, got, want)
		}
	}
}

func TestFormatShortCanBeParsed(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{0: "0", 1023: "1023", 256 << 20: "256M", 3 << 29: "1.5G", 1 << 50: "1024T"} {
		got := FormatShort(n)
		if parsed, err := ParseBinary(got); got != want || parsed != n || err != nil {
			t.Errorf("%d: %q, want %q; it is parsed as %d, %v", n, got, want, parsed, err)
		}
	}
}
