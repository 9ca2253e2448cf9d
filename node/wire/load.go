package wire

import (
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Load is how busy a node is.
type Load struct {
	Used, Slots int
	Full        bool                // its disk has no room for more than the state
	Divided     bool                // the replicas of the state differ and no majority agrees on one
	Copying     bool                // it has copies of blobs to make
	Stopping    bool                // it finishes its work and then ends
	Append      time.Duration       // that an append to the log typically takes; 0 is not known
	Wall        int64               // its clock, ms; 0 is not known
	TimeZones   string              // the version of its time zone rules; "" is not known
	Faults      []Fault             // that it sees around it
	Machine     *apitype.MachineUse // nil is not known
}
