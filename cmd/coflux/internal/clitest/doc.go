// Package clitest has a fake node and a fake terminal for the tests of commands.
package clitest
