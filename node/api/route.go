package api

import (
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// handler serves a request, or returns the error to respond with.
type handler func(*base.Service, http.ResponseWriter, *http.Request) error

// Route is an entry in the route table.
type Route struct {
	Method, Path string
	Required     base.Permission
	Handle       handler
	traits       base.Traits

	// The other fields describe the route in the OpenAPI document.
	Summary, Notes string
	Query          any // a struct of the parameters
	Body           any // a struct or a value of type content; nil for none
	Reply          any // a document or a value of type content; nil for 204
	Events         any // the data of each event, if the route can stream
}

// Content is the media type of a body that is not JSON.
type Content string

// Name returns the method and path, such as "GET /healthz".
func (r Route) Name() string { return r.Method + " " + r.Path }

func (r Route) withTraits(t base.Traits) Route { r.traits = t; return r }
func (r Route) withNotes(notes string) Route   { r.Notes = notes; return r }
func (r Route) withQuery(query any) Route      { r.Query = query; return r }
func (r Route) withBody(body any) Route        { r.Body = body; return r }
func (r Route) withReply(reply any) Route      { r.Reply = reply; return r }
func (r Route) withEvents(events any) Route    { r.Events = events; return r }

// raw returns a route whose handler reads the request and writes the reply itself, as for streams,
// blobs, browser logins and webhook calls.
func raw(method, path string, required base.Permission, h handler, summary string) Route {
	return Route{Method: method, Path: path, Required: required, Handle: h, Summary: summary}
}

// get returns a GET route whose handler returns the reply.
func get[Reply any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request) (Reply, error), summary string) Route {
	return raw(http.MethodGet, path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request) error {
		reply, err := h(s, w, r)
		if err == nil {
			s.WriteReply(w, r, reply)
		}
		return err
	}, summary).withReply(zero[Reply]())
}

// getQuery is like get for a route with parameters; see [fields.DecodeQuery].
func getQuery[Query, Reply any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *Query) (Reply, error), summary string) Route {
	return get(path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request) (reply Reply, err error) {
		var params Query
		if err := fields.DecodeQuery(r.URL.Query(), &params); err != nil {
			return reply, err
		}
		return h(s, w, r, &params)
	}, summary).withQuery(zero[Query]())
}

// call returns a POST route with a JSON body and reply. The handler is called only if the body is
// valid according to the tags of Req; see [fields.Object.Decode].
func call[Req, Reply any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *Req) (Reply, error), summary string) Route {
	return callUnchecked(path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *Req) (reply Reply, err error) {
		if err := b.Err(); err != nil {
			return reply, err
		}
		return h(s, w, r, req)
	}, summary)
}

// action is like call for a route that replies 204.
func action[Req any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *Req) error, summary string) Route {
	return actionUnchecked(path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *Req) error {
		if err := b.Err(); err != nil {
			return err
		}
		return h(s, w, r, req)
	}, summary)
}

// callUnchecked is like call for a handler that validates more than tags can express. The handler
// is also called for an invalid body, adds its own validation errors to b, and must return b.Err()
// before it acts. A single refusal then names all invalid fields.
func callUnchecked[Req, Reply any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *fields.Object, *Req) (Reply, error), summary string) Route {
	return post(path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *Req) error {
		reply, err := h(s, w, r, b, req)
		if err == nil {
			s.WriteReply(w, r, reply)
		}
		return err
	}, summary).withReply(zero[Reply]())
}

// actionUnchecked is like callUnchecked for a route that replies 204.
func actionUnchecked[Req any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *fields.Object, *Req) error, summary string) Route {
	return post(path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *Req) error {
		err := h(s, w, r, b, req)
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
		return err
	}, summary)
}

// post returns a route that decodes the body for a handler, which writes the reply.
func post[Req any](path string, required base.Permission, h func(*base.Service, http.ResponseWriter, *http.Request, *fields.Object, *Req) error, summary string) Route {
	return raw(http.MethodPost, path, required, func(s *base.Service, w http.ResponseWriter, r *http.Request) error {
		b, err := base.ReadBody(r)
		if err != nil {
			return err
		}
		var req Req
		b.Decode(&req)
		b.RejectUnknown(&req)
		b.RejectParameters(ownParams(r))
		base.RequestWriteRecord(r).RequestID = base.SuppliedRequestID(&req)
		return h(s, w, r, b, &req)
	}, summary).withBody(zero[Req]())
}

// postEmpty returns a POST route that takes no fields, so its body may be empty. The handler writes
// the reply.
func postEmpty(path string, required base.Permission, h handler, summary string) Route {
	checked := func(s *base.Service, w http.ResponseWriter, r *http.Request) error {
		b := fields.New()
		if r.ContentLength != 0 {
			var err error
			if b, err = base.ReadBody(r); err != nil {
				return err
			}
		}
		b.RejectUnknown(&struct{}{})
		b.RejectParameters(ownParams(r))
		if err := b.Err(); err != nil {
			return err
		}
		return h(s, w, r)
	}
	return raw(http.MethodPost, path, required, checked, summary)
}

// ownParams returns the names of a request's query parameters, except those that all routes accept.
func ownParams(r *http.Request) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(r.URL.Query())), func(name string) bool {
		return name == "project" || name == "consistency" || name == "link"
	})
}

// zero returns the zero value of T, or of the type that T points to.
func zero[T any]() any {
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return reflect.Zero(t).Interface()
}
