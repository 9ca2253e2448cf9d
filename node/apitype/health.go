package apitype

// Health is the reply of GET /healthz.
type Health struct {
	Status string `json:"status"` // ok
}

// Readiness is the reply of GET /readyz.
type Readiness struct {
	Ready    bool   `json:"ready"`              // the status is 503 if not
	Reason   string `json:"reason,omitempty"`   // why it is not ready
	Survives int    `json:"survives,omitempty"` // how many more nodes the mesh may lose at once
	Standing string `json:"standing,omitempty"` // the same in a sentence that the mesh begins
}

// CertificateQuery is the query of GET /ca.pem.
type CertificateQuery struct {
	// what the SHA-256 of the certificate begins with, 32 digits in hex, as tokens name it; if it
	// is left out, or unknown: the present one
	Mesh string `json:"mesh,omitempty"`
}
