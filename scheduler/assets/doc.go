// Package assets decides the requests that store, use and delete assets.
package assets
