package pyexec

import "syscall"

func emulatePython() {}

func dieWithParent() *syscall.SysProcAttr { return nil }
