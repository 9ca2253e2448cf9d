package main

import (
	"syscall"
	"testing"
)

func childAttributes(*testing.T) *syscall.SysProcAttr { return nil }
