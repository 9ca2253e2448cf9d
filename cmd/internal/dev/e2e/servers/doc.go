// Package servers tests nodes against real databases, mail servers and proxies, which .ci/servers
// installs before it runs this package.
package servers
