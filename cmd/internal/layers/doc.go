// Package layers tests the structure of the repository: which packages may import which, and
// whether references in comments and documents resolve.
package layers
