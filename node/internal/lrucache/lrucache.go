// Package lrucache puts an interface in front of golang-lru. The compiler instantiates all methods
// of a generic struct again in every package that can reach it through a field, even an unexported
// one. An interface has no method bodies to instantiate.
package lrucache

import lru "github.com/hashicorp/golang-lru/v2"

// Cache has the methods of [lru.Cache] that we use. It is safe for concurrent use.
type Cache[K comparable, V any] interface {
	Add(key K, value V) (evicted bool)
	Contains(key K) bool
	Get(key K) (value V, ok bool)
	Keys() []K
	Len() int
	PeekOrAdd(key K, value V) (previous V, ok, evicted bool)
	Remove(key K) (present bool)
	RemoveOldest() (key K, value V, ok bool)
	Values() []V
}

// New returns a cache of at most size entries. It panics if size is not positive.
func New[K comparable, V any](size int) Cache[K, V] {
	cache, err := lru.New[K, V](size)
	if err != nil {
		panic(err)
	}
	return cache
}
