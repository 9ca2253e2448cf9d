package health

import (
	"strconv"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// diskLimit recommends a limit on the disk space of finished runs, unless the mesh has one that its
// disks can hold, or a user has turned it off.
func (c checker) diskLimit(r *CheckResult) {
	var smallest int64
	var name string
	for _, n := range c.Mesh.Nodes {
		if m := n.Machine; m != nil && m.DiskTotal > 0 && (name == "" || int64(m.DiskTotal) < smallest) {
			smallest, name = int64(m.DiskTotal), n.Name
		}
	}
	if name == "" {
		return
	}
	size := strconv.FormatInt(smallest/3>>30, 10) + "G"
	if smallest/3>>30 == 0 {
		size = strconv.FormatInt(max(smallest/3>>20, 1), 10) + "M"
	}
	remedy := "see what a limit would remove with 'coflux history set --keep-disk " + size + " --dry-run', and then set it; --keep-disk off hides this note"
	switch limit := c.Diagnostics.KeepDisk; {
	case c.Diagnostics.KeepDiskUnset:
		r.note(nil, remedy, "the disk space of finished runs has no limit, so their values and files can fill the disks")
	case limit > smallest && len(c.Mesh.Nodes) <= fullCopyNodes:
		r.note(nil, remedy, "finished runs may keep %s, but the disk of %s has only %s", bytesize.Format(float64(limit)), name, bytesize.Format(float64(smallest)))
	}
}

// fullCopyNodes is the size of the largest mesh in which every node stores every value.
const fullCopyNodes = 3
