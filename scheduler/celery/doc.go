// Package celery answers the monitoring commands of a Celery application, and purges its queues.
//
// Each unfinished task is in exactly one of Celery's states: scheduled until it is due, queued until
// it is assigned, reserved until its function starts, and then active.
package celery
