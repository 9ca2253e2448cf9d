// Package layers tests the structure of the repository: which packages may import which, whether
// references in comments and documents resolve, and that fixtures name no system files.
package layers
