package state

import (
	"math"
	"strconv"
)

// The resources that nodes find by themselves.
const (
	ResourceMemory = "memory" // bytes
	ResourceCPU    = "cpu"    // processors
	ResourceGPU    = "gpu"    // handed out by number
)

// One of a resource in Amounts.
const One = 1000

// Amounts say how much there is, or how much is needed, of resources. They are in thousandths, so that half a GPU is a whole number.
type Amounts map[string]int64

// AmountText is an amount of a resource as people write it: memory=8G, gpu=0.5.
func AmountText(name string, n int64) string {
	text := strconv.FormatFloat(float64(n)/One, 'f', -1, 64)
	if name == ResourceMemory {
		text = sizeText(n / One)
	}
	return name + "=" + text
}

// SizeText is a number of bytes in a sentence, as pages and tables show it: 3.1 GiB.
func SizeText(bytes int64) string {
	text := sizeText(bytes)
	if unit := text[len(text)-1]; unit > '9' {
		return text[:len(text)-1] + " " + string(unit) + "iB"
	}
	return text + " bytes"
}

// sizeText gives three digits of a size at least.
func sizeText(bytes int64) string {
	for i, unit := range []string{"T", "G", "M", "K"} {
		one := int64(1) << (40 - 10*i)
		if bytes >= one {
			return strconv.FormatFloat(math.Round(float64(bytes)/float64(one)*10)/10, 'f', -1, 64) + unit
		}
	}
	return strconv.FormatInt(bytes, 10)
}
