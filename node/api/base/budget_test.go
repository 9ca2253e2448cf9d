package base

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
)

func TestOneSenderCannotUseUpTheBudget(t *testing.T) {
	b := NewBudget()
	receive := func(sender string, n int64, want bool) {
		t.Helper()
		if err := b.Receive(sender, n); (err == nil) != want {
			t.Fatalf("%d bytes of %q: %v", n, sender, err)
		}
	}
	receive("", MaxSenderBytes, true)
	receive("", 1, false)
	receive("a", MaxStateBody, true)
	receive("b", MaxStateBody, false)
	b.Release("", MaxSenderBytes)
	receive("b", MaxStateBody, true)
}

func TestLargeBodiesAreParsedInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const moreThanAll = 1 << 40
		b := NewBudget()
		end, err := b.BeginParsing(t.Context(), MaxStateBody, moreThanAll)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.BeginParsing(t.Context(), MaxBody+1, 1); err == nil {
			t.Fatal("a second large body did not time out")
		}
		waiter := make(chan error, 1)
		go func() {
			_, err := b.BeginParsing(t.Context(), MaxStateBody, moreThanAll)
			waiter <- err
		}()
		synctest.Wait()
		for _, size := range []int64{MaxBody, smallBody} {
			if _, err := b.BeginParsing(t.Context(), size, moreThanAll); err != nil {
				t.Errorf("a body of %d bytes waited for larger ones: %v", size, err)
			}
		}
		end()
		end()
		if err := <-waiter; err != nil {
			t.Error(err)
		}
	})
}

func TestSlowSenderHoldsOnlyWhatItHasSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{Budget: NewBudget()}
		source, sender := io.Pipe()
		r := WithTraits(httptest.NewRequest("POST", "/", source), StateBody)
		r.ContentLength = MaxStateBody
		go s.NewBody(httptest.NewRecorder(), r).Bytes()
		_, _ = sender.Write(make([]byte, 3*smallBody))
		synctest.Wait()
		if s.Budget.received != 2*smallBody {
			t.Errorf("the sender holds %d bytes", s.Budget.received)
		}
		sender.CloseWithError(io.ErrUnexpectedEOF)
		synctest.Wait()
		if s.Budget.received != 0 || len(s.Budget.bySender) != 0 {
			t.Errorf("the sender has left, but holds %v", s.Budget.bySender)
		}
	})
}

func TestBodyIsAnOrdinaryReader(t *testing.T) {
	s := &Service{Budget: NewBudget()}
	for _, size := range []int{0, 1, smallBody, smallBody + 1, MaxBody} {
		want := strings.Repeat("x", size)
		body := s.NewBody(httptest.NewRecorder(), httptest.NewRequest("POST", "/", strings.NewReader(want)))
		if got, err := io.ReadAll(body); string(got) != want || err != nil {
			t.Errorf("read %d of %d bytes: %v", len(got), size, err)
		}
		body.Release()
	}
}
