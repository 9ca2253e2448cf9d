package apitype

// Health is the response of GET /healthz.
type Health struct {
	Status string `json:"status"` // ok
}

// Readiness is the response of GET /readyz.
type Readiness struct {
	Ready    bool    `json:"ready"`              // if false, the status is 503
	Reason   *string `json:"reason,omitempty"`   // why the node is not ready
	Survives *int    `json:"survives,omitempty"` // how many more simultaneous node failures the mesh can tolerate
	Standing *string `json:"standing,omitempty"` // human-readable fault tolerance, phrased to follow "the mesh"
}

// CertificateQuery is the query of GET /ca.pem.
type CertificateQuery struct {
	// The first 32 hex digits of the certificate's SHA-256, as they appear in tokens. If omitted or
	// unknown, the current certificate is returned.
	Mesh string `json:"mesh,omitempty"`
}
