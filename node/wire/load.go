package wire

import (
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Load describes how busy a node is.
type Load struct {
	Used, Slots int
	Full        bool                // disk full: the remaining space is reserved for the state
	Divided     bool                // the replicas of the state have diverged and no majority agrees on one
	Copying     bool                // it has blobs to replicate
	Stopping    bool                // it is draining before shutdown
	Append      time.Duration       // typical latency of an append to the log; 0 if unknown
	Wall        int64               // its wall clock time in milliseconds; 0 if unknown
	TimeZones   string              // the version of its time zone rules; "" if unknown
	Faults      []Fault             // the faults that it has detected
	Machine     *apitype.MachineUse // nil if unknown

	Forecast    *apitype.DiskForecast `json:",omitempty"` // nil unless the disk will soon be full
	Pressure    string                `json:",omitempty"` // see apitype.Node
	Stalls      []apitype.Stall       `json:",omitempty"`
	PausedTasks int                   `json:",omitempty"`

	SlowestAppend time.Duration `json:",omitempty"` // among its recent appends
}

// WorkerReport is what the list of nodes shows of a worker beyond its session. The field names are
// part of the wire format.
type WorkerReport struct {
	Version  string
	Used     int                 // slots
	Machine  *apitype.MachineUse // nil if unknown
	Pressure string              `json:",omitempty"` // see apitype.Node
}
