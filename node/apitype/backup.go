package apitype

// BackupQuery is the query of GET /api/backup. It specifies which blobs the backup may omit.
type BackupQuery struct {
	Base     string `json:"base,omitempty"`     // id of an earlier backup, whose blobs are omitted
	BaseName string `json:"baseName,omitempty"` // file name of that backup
	Without  string `json:"without,omitempty"`  // key of a blob that lists the keys of that backup's blobs
}
