// Package bytesize parses and formats sizes. All units are powers of 1024.
package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ParseBinary parses a size in which K, M, G, T and P are powers of 1024, with or without a trailing
// B, i or iB. The unit is optional and case-insensitive.
func ParseBinary(text string) (int64, error) {
	digits := strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(text)), "B")
	unit := 1.0
	for i, letter := range "KMGTP" {
		if rest, ok := strings.CutSuffix(strings.TrimSuffix(digits, "I"), string(letter)); ok {
			digits = rest
			unit = float64(int64(1) << (10 * (i + 1)))
			break
		}
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	if isInRange := n >= 0 && n*unit <= 1<<60; err != nil || !isInRange {
		return 0, fmt.Errorf("%q is not a valid size: use a value such as 500M or 20G", text)
	}
	return int64(n * unit), nil
}

// Format formats a byte count in binary units, such as "1.5MiB".
func Format(n float64) string {
	if n < 1024 {
		return fmt.Sprintf("%.0f bytes", n)
	}
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	i := -1
	for n >= 1024 && i < len(units)-1 {
		n, i = n/1024, i+1
	}
	return fmt.Sprintf("%.1f%s", n, units[i])
}

// FormatShort formats a byte count as users write it, such as "8G", with at most one decimal place.
func FormatShort(bytes int64) string {
	for i, unit := range []string{"T", "G", "M", "K"} {
		unitSize := int64(1) << (40 - 10*i)
		if bytes >= unitSize {
			return strconv.FormatFloat(math.Round(float64(bytes)/float64(unitSize)*10)/10, 'f', -1, 64) + unit
		}
	}
	return strconv.FormatInt(bytes, 10)
}
