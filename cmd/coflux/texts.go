package main

import (
	"fmt"

	"github.com/coflux-mesh/coflux/node/text/escape"
)

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// sizeText is a number of bytes for people.
func sizeText(n float64) string {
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

// printable is for what a run printed, which must not steer the terminal.
func printable(s string) string { return escape.Text(s) }
