// Package projects generates projects with uv, Poetry, pipenv, PDM and Hatch, and compares what a
// deployment gets with what the tool installs.
package projects
