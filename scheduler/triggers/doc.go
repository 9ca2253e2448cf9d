// Package triggers starts runs for new files, poll results, finished runs and webhook deliveries.
// Deliveries are verified and turned into arguments before that, in node/api/automation/webhook_calls.go.
package triggers
