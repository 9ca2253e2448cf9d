//go:build !portable

package confine

import "os"

// FindGPUs returns the names of the GPUs that this process may use: those of its Slurm job, or else
// the NVIDIA GPUs of its machine or container.
func FindGPUs() []string { return gpuHost{"/", os.LookupEnv}.find() }
