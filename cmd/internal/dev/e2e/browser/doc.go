// Package browser tests the web UI in Chromium.
package browser
