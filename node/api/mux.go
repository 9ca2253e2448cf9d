package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// resource serves the routes of one path.
type resource struct {
	http.Handler
	routes []Route
}

// traits returns the traits of the route for a method, or of the first route if there is none.
func (res *resource) traits(method string) base.Traits {
	i := slices.IndexFunc(res.routes, func(rt Route) bool { return rt.Method == method })
	return res.routes[max(i, 0)].traits
}

// withRouteTraits wraps next so that each request has the traits of the route that mux selects.
func withRouteTraits(mux *http.ServeMux, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		inner := r
		h, _ := mux.Handler(r)
		if res, ok := h.(*resource); ok {
			inner = base.WithTraits(r, res.traits(r.Method))
		}
		next.ServeHTTP(w, inner)
		r.Pattern = inner.Pattern // the mux set it on the copy, but callers read it from r
	})
}

// mux registers one handler per path, to distinguish a wrong method from a wrong path.
func (s *Server) mux() *http.ServeMux {
	byPath := map[string][]Route{}
	for _, r := range Routes {
		byPath[r.Path] = append(byPath[r.Path], r)
	}
	mux := http.NewServeMux()
	for path, pathRoutes := range byPath {
		mux.Handle(path, &resource{s.serve(dispatch(pathRoutes)), pathRoutes})
	}
	for _, prefix := range []string{"/api/", "/topics/", "/debug/", base.HookPath} {
		mux.Handle(prefix, s.serve(unknownPath))
	}
	if s.UI != nil {
		mux.Handle("/", s.UI)
	} else {
		mux.Handle("/", s.serve(unknownPath))
	}
	return mux
}

// withAuthorization wraps the handler of a route with its permission check.
func withAuthorization(rt Route) handler {
	if rt.Required.Role == "" {
		panic("route " + rt.Path + " does not specify a required permission") // a bug that every test would hit
	}
	return func(s *base.Service, w http.ResponseWriter, r *http.Request) error {
		base.RequestAuditRecord(r).SetRoute(rt.Name(), rt.traits)
		authorized, err := s.Authorize(r, rt.Required)
		if err == nil {
			err = rt.Handle(s, w, authorized)
			base.RequestBody(r).EndParsing() // the client may be slow to accept a refusal
		}
		return err
	}
}

func unknownPath(_ *base.Service, _ http.ResponseWriter, r *http.Request) error {
	return base.NotFound("path", r.URL.Path)
}

func dispatch(pathRoutes []Route) handler {
	methods := map[string]handler{}
	var names []string
	for _, rt := range pathRoutes {
		methods[rt.Method] = withAuthorization(rt)
		names = append(names, rt.Method)
	}
	if methods["GET"] != nil && methods["HEAD"] == nil {
		names = append(names, "HEAD")
	}
	slices.Sort(names)
	allow := strings.Join(names, ", ")
	return func(s *base.Service, w http.ResponseWriter, r *http.Request) error {
		h := methods[r.Method]
		if h == nil && r.Method == http.MethodHead {
			h = methods[http.MethodGet]
		}
		if h == nil {
			w.Header().Set("Allow", allow)
			return &apitype.Error{Code: apitype.CodeMethod, Message: "this path does not support " + fields.Quote(r.Method), Hint: "allowed methods: " + allow}
		}
		return h(s, w, r)
	}
}

// serve adapts h to an http.Handler that responds with the error that h returns.
func (s *Server) serve(h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = base.WithWriteRecord(r)
		err := h(s.Service, w, r)
		if record := base.RequestWriteRecord(r); err == nil && record.MayBeApplied && !record.KeepsClaim { // rows now refer to its blobs
			record.Claim.Release()
		}
		if base.NeedsForwarding(err) {
			err = s.Forward(w, r, err)
		}
		if err != nil {
			s.refuse(w, r, err)
		}
	})
}

// refuse writes an error reply. Internal errors are logged, because the reply hides their cause.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	e := base.ErrorWithOutcome(r, err)
	if e.Code == apitype.CodeNoQuorum && s.FullDisks != nil {
		base.AttributeToDisks(e, s.FullDisks(r.Context()))
	}
	base.RequestAuditRecord(r).SetErrorCode(e.Code)
	if access.RedirectToDesk(w, r, e) {
		return
	}
	if base.IsForwarded(r) {
		w.Header().Set(base.ErrorCodeHeader, e.Code)
	}
	if e.Code == core.CodeInternal && r.Context().Err() == nil {
		s.Logger.Error("request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	}
	status := base.ErrorStatus(e)
	if status == http.StatusServiceUnavailable && e.Code != apitype.CodeNoQuorum {
		w.Header().Set("Retry-After", "1")
	}
	base.WriteJSON(w, status, e)
}
