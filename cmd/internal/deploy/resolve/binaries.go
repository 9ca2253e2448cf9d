package resolve

import (
	"archive/zip"
	"bytes"
	"debug/elf"
	"debug/macho"
	"io"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// nativeCode describes the programs and shared libraries in a wheel.
type nativeCode struct {
	hasOwn     bool   // some are for the target
	hasForeign bool   // some are for another system or architecture
	glibc      string // the oldest version that has all symbols of those for the target
}

var (
	elfMachines = map[string]elf.Machine{"x86_64": elf.EM_X86_64, "aarch64": elf.EM_AARCH64}
	machoCPUs   = map[string]macho.Cpu{"x86_64": macho.CpuAmd64, "arm64": macho.CpuArm64}
)

func readNativeCode(wheel []byte, target environment.Target) (code nativeCode, err error) {
	files, err := wheelFiles(wheel)
	machine, system, _ := splitTarget(target)
	for name, content := range files {
		isOwn := false
		if file, err := elf.NewFile(bytes.NewReader(content)); err == nil {
			glibc := requiredGlibc(file)
			isOwn = file.Machine == elfMachines[machine] && (system == "glibc" || (system == "musl" && glibc == ""))
			if isOwn && environment.CompareVersions(glibc, code.glibc) > 0 {
				code.glibc = glibc
			}
		} else if file, err := macho.NewFile(bytes.NewReader(content)); err == nil {
			isOwn = system == "macos" && file.Cpu == machoCPUs[machine]
		} else if _, err := macho.NewFatFile(bytes.NewReader(content)); err == nil {
			isOwn = system == "macos"
		} else if !bytes.HasPrefix(content, []byte("MZ")) || strings.HasSuffix(name, ".py") {
			continue
		}
		code.hasOwn = code.hasOwn || isOwn
		code.hasForeign = code.hasForeign || !isOwn
	}
	return code, err
}

// requiredGlibc returns the oldest version of glibc that can load a file, or "" if it needs none.
func requiredGlibc(file *elf.File) (version string) {
	needs, _ := file.DynamicVersionNeeds() // a static program has none
	for _, library := range needs {
		for _, need := range library.Needs {
			number, isGlibc := strings.CutPrefix(need.Dep, "GLIBC_")
			if number == "ABI_DT_RELR" {
				number = "2.36"
			}
			if isGlibc && environment.CompareVersions(number, version) > 0 {
				version = number
			}
		}
	}
	return version
}

// wheelFiles returns the contents of a wheel's files by name.
func wheelFiles(wheel []byte) (map[string][]byte, error) {
	archive, err := zip.NewReader(bytes.NewReader(wheel), int64(len(wheel)))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, file := range archive.File {
		if file.FileInfo().IsDir() {
			continue
		}
		content, err := file.Open()
		if err != nil {
			return nil, err
		}
		files[file.Name], err = io.ReadAll(content)
		content.Close()
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
