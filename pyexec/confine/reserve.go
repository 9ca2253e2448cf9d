package confine

// Resource is something of which Python can leave a node too little.
type Resource string

// The resources. Their names are part of the HTTP API.
const (
	ResourceCPU       Resource = "cpu"
	ResourceMemory    Resource = "memory"
	ResourceDisk      Resource = "disk"
	ResourceProcesses Resource = "processes"
)

// Reserves are what Python processes must leave to the program that runs them. The zero value reserves
// nothing.
type Reserves struct {
	// Enabled turns on the reserves that need no setting.
	Enabled bool
	// Memory is in bytes. IsDefaultMemory reports that the user has not chosen it, so that a task is
	// stopped only on stronger evidence.
	Memory          int64
	IsDefaultMemory bool
	// Disk is the free space, in bytes, on the file system of Dir.
	Disk int64
	Dir  string
}
