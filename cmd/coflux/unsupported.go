//go:build !linux && !darwin

package main

func supervisorMain() bool { return false }

func nodeMain() {}
