// Package triggers starts runs for new files, poll results, finished runs and webhook deliveries.
package triggers
