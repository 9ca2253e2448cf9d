// Package once decides the keys of once=, which keep an effect such as a payment from being
// repeated: claims, undos, windows, holds after a restore, and retention.
package once
