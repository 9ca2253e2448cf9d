package apitype

// BackupQuery says what a backup may leave out.
type BackupQuery struct {
	// Base is the id of an earlier backup, BaseName what its file is called.
	Base, BaseName string
	// Without is the key of a blob that lists the keys of blobs that Base has, 32 bytes each; "" = nothing is left out.
	Without string
}
