// Package quotas measures the limits that fill up over time. It changes no state.
package quotas
