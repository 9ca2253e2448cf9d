//go:build !linux || portable

package confine

import (
	"errors"
	"math"
	"os"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

// Memory returns the number of bytes of memory that the machine has.
func Memory() int64 {
	total, err := platform.TotalMemory()
	if err != nil {
		return math.MaxInt64
	}
	return int64(total)
}

// FindAllocation returns the allocation of this process.
func FindAllocation() Allocation { return slurmAllocation(os.Getenv) }

func ownGroup() (string, error) { return "", errors.New("cgroups need Linux") }

// ParseReserves returns no reserves, and an error if --memory-reserve asks for one.
func ParseReserves(memory string, _ bool) (Reserves, error) {
	if memory != "" && memory != "0" {
		return Reserves{}, errors.New("only a node on Linux can reserve memory: remove the option")
	}
	return Reserves{}, nil
}

// ReserveThreads does nothing, because the portable backend has no reserves.
func ReserveThreads(int) {}

// Gauges measures nothing in the portable backend.
type Gauges struct{}

// Shortage returns "", because the portable backend has no reserves.
func (Reserves) Shortage(*Gauges) Resource { return "" }

// MemoryPressure measures nothing in the portable backend.
type MemoryPressure struct{}

// LowMemory returns false.
func (*MemoryPressure) LowMemory() bool { return false }
