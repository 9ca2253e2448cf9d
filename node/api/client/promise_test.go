package client_test

import "github.com/coflux-mesh/coflux/node/api/client"

// The manual shows these names, so they are promised (CONTRIBUTING.md). This file stops compiling if one changes.
var (
	_ func(error) (string, bool)              = client.UnknownOutcome
	_ func(string) (*client.Operation, error) = client.ResumeOperation
	_ *client.Mesh                            = client.Client{}.Mesh
	_                                         = client.SubmitRequest{}.Refresh
)
