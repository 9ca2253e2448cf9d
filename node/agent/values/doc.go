// Package values converts values, errors and assets between Python's representation and the
// state's, and keeps secrets out of what users see.
//
// A Store holds no state of its own, and knows no secrets. Each execution and each trigger poll has
// a Scope, which adds the secrets of its process, and Files, which transfers the files of its assets.
//
// A value that contains a secret is stored twice: redacted for display, and encrypted in its
// original form. A process that loads such a value gets the original, and its Scope redacts those
// secrets from then on. Files and pickled objects are stored unchanged.
package values
