package state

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
