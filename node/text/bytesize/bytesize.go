// Package bytesize parses sizes such as "25M". That means 25,000,000 bytes to [ParseSI], and 25 MiB
// to [ParseBinary]. Released flags use both meanings, so a flag must not switch parsers.
package bytesize

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// ParseSI parses a size in which K, KB, M, MB and so on are powers of 1000, and Ki, KiB, Mi, MiB
// and so on are powers of 1024. The unit is optional and case-insensitive.
func ParseSI(text string) (uint64, error) { return humanize.ParseBytes(text) }

// ParseBinary parses a size in which K, M, G and T are powers of 1024, with or without a trailing B
// or iB. The unit is optional and case-insensitive.
func ParseBinary(text string) (int64, error) {
	digits := strings.TrimRight(strings.ToUpper(text), "IB")
	unit := int64(1)
	for i, letter := range "KMGT" {
		if rest, ok := strings.CutSuffix(digits, string(letter)); ok {
			digits, unit = rest, int64(1)<<(10*(i+1))
		}
	}
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || n < 0 || n*float64(unit) > 1<<60 {
		return 0, fmt.Errorf("%q is not a valid size: use a value such as 500M or 20G", text)
	}
	return int64(n * float64(unit)), nil
}
