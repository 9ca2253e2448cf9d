//go:build !linux

package main

func supervisorMain() bool { return false }
