// Package settings decides what an operator changes at run time: settings, limits and memory estimates.
package settings
