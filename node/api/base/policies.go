package base

// Content security policies: UIPolicy applies to the web UI, ReportPolicy to an HTML report written
// by a task, and PlainPolicy to everything else. A report may have inline styles and images, but
// cannot run scripts, load resources or navigate elsewhere.
const (
	UIPolicy = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'self'; " +
		"frame-ancestors 'none'"
	ReportPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; font-src data:; frame-ancestors 'self'; sandbox"
	PlainPolicy  = "default-src 'none'; frame-ancestors 'none'; sandbox"
)
