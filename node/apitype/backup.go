package apitype

// BackupQuery is the query of GET /api/backup. It says which blobs the backup may leave out.
type BackupQuery struct {
	Base     string `json:"base,omitempty"`     // the id of an earlier backup, whose blobs are left out
	BaseName string `json:"baseName,omitempty"` // what the file of that backup is called
	Without  string `json:"without,omitempty"`  // the key of a blob with the keys of what that backup has
}
