package configuration

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// The login error page shows complete sentences, even if there is no hint.
func TestBadLogin(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*apitype.Error{
		"<p>A &lt;b&gt; is wrong. Try again. </p>": {Code: core.CodeUnavailable, Message: "a <b> is wrong", Hint: "try again"},
		"<p>It is wrong. </p>":                     {Code: core.CodeUnavailable, Message: "it is wrong"},
	} {
		w := httptest.NewRecorder()
		if err := access.WriteLoginError(
			w,
			httptest.NewRequest("GET", access.LoginCallbackPath, nil),
			e,
		); err != nil || w.Code != 503 ||
			!strings.Contains(w.Body.String(), want) {
			t.Errorf("%v, %d %s", err, w.Code, w.Body)
		}
	}
}
