// Package browser tests the web UI in Chromium, and .ci/browser runs it. With COFLUX_BROWSER=none,
// its tests run as far as they can without one.
package browser
