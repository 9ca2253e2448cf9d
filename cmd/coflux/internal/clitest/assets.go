package clitest

// fakeAssets holds assets whose files all have the same content. The content of Abad does not match
// its metadata, and Aout has a path that no real node would return.
var fakeAssets = map[string]string{
	"Amany": `{"name":"many","entries":{
		"a/b/one.txt":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{"type":"text/plain"}},
		"a/two.csv":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{"type":"text/csv"}},
		"three":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{}}}}`,
	"Aunnamed": `{"name":null,"entries":{"x":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{}}}}`,
	"Abad":     `{"name":"bad","entries":{"x":{"blobKey":"` + BlobKey + `","size":16,"metadata":{}}}}`,
	"Aout":     `{"name":"out","entries":{"../out.txt":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{}}}}`,
	"Adir":     `{"name":"dir","entries":{"link/in.txt":{"blobKey":"510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1","size":16,"metadata":{}}}}`,
}
