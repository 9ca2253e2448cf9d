package state

import (
	"math"
	"strconv"
)

// The resources that nodes detect automatically.
const (
	ResourceMemory = "memory" // bytes
	ResourceCPU    = "cpu"    // CPUs
	ResourceGPU    = "gpu"    // allocated by device number
)

// AmountUnit is one unit of a resource in Amounts.
const AmountUnit = 1000

// Amounts are available or required quantities of resources. They are in thousandths, so that half
// a GPU is an integer.
type Amounts map[string]int64

// FormatAmount formats an amount of a resource as users write it: memory=8G, gpu=0.5.
func FormatAmount(name string, n int64) string {
	text := strconv.FormatFloat(float64(n)/AmountUnit, 'f', -1, 64)
	if name == ResourceMemory {
		text = formatShortSize(n / AmountUnit)
	}
	return name + "=" + text
}

// formatShortSize formats a size in the syntax of --resource, with at most one decimal place.
func formatShortSize(bytes int64) string {
	for i, unit := range []string{"T", "G", "M", "K"} {
		unitSize := int64(1) << (40 - 10*i)
		if bytes >= unitSize {
			return strconv.FormatFloat(math.Round(float64(bytes)/float64(unitSize)*10)/10, 'f', -1, 64) + unit
		}
	}
	return strconv.FormatInt(bytes, 10)
}
