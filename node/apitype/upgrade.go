package apitype

const (
	// KeepDowngradeHeader is the request header that, with the value "true", makes the mesh refuse a
	// change that would rule out a downgrade.
	KeepDowngradeHeader = "Coflux-Keep-Downgrade"
	// DowngradeEndedHeader is the response header that says that the request has ruled out a
	// downgrade, and why.
	DowngradeEndedHeader = "Coflux-Downgrade-Ended"
)

// Downgrade says whether an upgraded mesh can return to its previous version.
type Downgrade struct {
	Version  string `json:"version"` // the previous version
	Possible bool   `json:"possible"`
	// Until is the time in ms at which a downgrade becomes impossible, unless a new feature is used
	// earlier. It is absent until all nodes and workers support newer data formats.
	Until int64 `json:"until,omitempty"`
}
