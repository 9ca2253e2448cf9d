package state

// HasSentKey reports whether an attempt that has ended has read the idempotency key of the current
// generation, and so may have sent it to its receiver.
func (k *OnceKey) HasSentKey() bool {
	isLastSender := k.Status == OnceFailed && !k.RaisedWithoutKey
	return k.SentEarlier || isLastSender
}

// WindowEnd returns the log time at which a failed key becomes unknown, or 0 if it never does.
func (k *OnceKey) WindowEnd() int64 {
	if k.Window == 0 || k.Status != OnceFailed || !k.HasSentKey() {
		return 0
	}
	return k.FirstTryAt + k.Window
}

// IsUnresolved reports whether the key is in doubt, or will be at the end of its window.
func (k *OnceKey) IsUnresolved() bool { return k.InDoubt() || k.WindowEnd() != 0 }

func (k *OnceKey) windowKey() (string, bool) {
	end := k.WindowEnd()
	if end == 0 {
		return "", false
	}
	return be8(end) + k.key(), true
}

// NextOnceWindow returns the key with the earliest WindowEnd, or nil if no key has one.
func (v *View) NextOnceWindow() *OnceKey {
	for k := range walk[*OnceKey](v, TableOnceKeys, "window", "", "") {
		return k
	}
	return nil
}
