// Package workflows has the handlers for registering, listing and submitting workflows, and the
// calls of notebooks and Celery.
package workflows
