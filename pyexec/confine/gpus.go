package confine

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The environment variables that list the GPUs of a process. Libraries read them once, at startup.
const (
	CUDADevices   = "CUDA_VISIBLE_DEVICES"
	rocrDevices   = "ROCR_VISIBLE_DEVICES" // AMD
	hipDevices    = "HIP_VISIBLE_DEVICES"  // AMD
	intelDevices  = "ZE_AFFINITY_MASK"
	openCLDevices = "GPU_DEVICE_ORDINAL"
)

var gpuVariables = []string{CUDADevices, rocrDevices, hipDevices, intelDevices, openCLDevices}

// migInstances is the number of MIG instances into which a GPU can be divided.
const migInstances = 7

// GPUEnvironment returns the variables that restrict a child process to some of those GPUs.
func GPUEnvironment(names []string) map[string]string {
	return gpuHost{"/", os.LookupEnv}.environment(names)
}

// CountAMDGPUs returns an upper bound on the AMD GPUs of this machine or container, or 0 in a Slurm
// job, where FindGPUs includes them.
func CountAMDGPUs() int { return gpuHost{"/", os.LookupEnv}.countAMD() }

// gpuHost is the file system and the environment in which GPUs are detected.
type gpuHost struct {
	root      string
	lookupEnv func(string) (string, bool)
}

func (h gpuHost) isSet(variable string) bool {
	_, ok := h.lookupEnv(variable)
	return ok
}

func (h gpuHost) countFiles(pattern string) int {
	files, _ := filepath.Glob(filepath.Join(h.root, pattern))
	return len(files)
}

// privateDev matches the mount of /dev in a container. A machine has devtmpfs there.
var privateDev = regexp.MustCompile(`(?m)^(\S+ ){4}/dev .* - tmpfs `)

func (h gpuHost) countNVIDIA() int {
	mounts, _ := os.ReadFile(filepath.Join(h.root, "proc/self/mountinfo"))
	if n := h.countFiles("dev/nvidia[0-9]*"); n > 0 || privateDev.Match(mounts) {
		return n
	}
	// A machine may create its device files on first use. A container would see the host's GPUs here.
	return h.countFiles("proc/driver/nvidia/gpus/*")
}

func (h gpuHost) countAMD() int {
	if h.isSet("SLURM_JOB_ID") || h.countFiles("dev/kfd") == 0 {
		return 0
	}
	return h.countFiles("dev/dri/renderD*")
}

// countAllocated returns the number of GPUs that Slurm has allocated on this machine.
func (h gpuHost) countAllocated() int {
	text, _ := h.lookupEnv("SLURM_GPUS_ON_NODE")
	n, err := strconv.ParseUint(text, 10, 10)
	if err != nil {
		return 0
	}
	return int(n)
}

// variable returns the variable that names the GPUs. By default, Slurm sets those of all vendors.
func (h gpuHost) variable() string {
	first := slices.IndexFunc(gpuVariables, h.isSet)
	switch {
	case first < 0 || h.countAllocated() == 0:
		return CUDADevices
	case h.isSet(rocrDevices) && h.countFiles("dev/kfd") > 0 && h.countNVIDIA() == 0:
		return rocrDevices
	}
	return gpuVariables[first]
}

func (h gpuHost) find() (names []string) {
	list, isSet := h.lookupEnv(h.variable())
	n := h.countAllocated()
	isAllocated := n > 0
	if !isAllocated && (isSet || !h.isSet("SLURM_JOB_ID")) { // Slurm unsets it in a job without GPUs
		n = h.countNVIDIA()
	}
	if !isSet {
		return ordinals(n)
	}
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		limit := n
		number, err := strconv.Atoi(name)
		isIndex := err == nil && number >= 0 && (isAllocated || number < n)
		if strings.HasPrefix(name, "MIG-") {
			limit *= migInstances
		} else if !isIndex && !strings.HasPrefix(name, "GPU-") {
			break // an invalid name such as "NoDevFiles"; CUDA also ignores the rest of the list
		}
		if len(names) >= limit || slices.Contains(names, name) {
			break
		}
		names = append(names, name)
	}
	return names
}

func (h gpuHost) environment(names []string) map[string]string {
	primary, list := h.variable(), strings.Join(names, ",")
	env := map[string]string{primary: list}
	if primary == rocrDevices { // AMD's libraries apply the others to the GPUs that this one leaves
		list = strings.Join(ordinals(len(names)), ",")
	}
	for _, variable := range gpuVariables {
		if variable != primary && h.isSet(variable) && h.countAllocated() > 0 {
			env[variable] = list
		}
	}
	return env
}

// ordinals returns the numbers from 0 to n-1.
func ordinals(n int) (names []string) {
	for i := range n {
		names = append(names, strconv.Itoa(i))
	}
	return names
}
