package runs

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// ReadStream responds as soon as there are items at or after an index, or the stream has ended. The
// client counts as a reader, so a task that is waiting for its readers resumes.
func ReadStream(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.ReadStreamQuery) (*apitype.StreamPageDoc, error) {
	name := params.StreamID
	page := apitype.StreamPageDoc{Items: []apitype.StreamItem{}, Next: params.From}
	id, _ := state.ParseStreamID(name)
	var release func() // set once the client counts as a reader, which requires access to the stream
	defer func() {
		if release != nil {
			release()
		}
	}()
	_, err := Await(s, w, r, params.WorkspaceID, []string{id.Run}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		v, err := s.Archive.WithRun(ctx, v, id.Run)
		if err != nil {
			return false, err
		}
		stream := v.Stream(id)
		if _, ok := FindVisibleRun(v, params.WorkspaceID, id.Run); !ok || stream == nil {
			return false, base.NotFound("stream", name)
		}
		if release == nil {
			if release, err = s.RegisterStreamReader(name, page.Next); err != nil {
				return false, err
			}
		}
		if err := appendItems(ctx, s, &page, v, id); err != nil {
			return false, err
		}
		if ending := query.StreamEnding(v, stream); ending != nil && len(page.Items) == 0 {
			page.Ended = newStreamEnd(ending)
		}
		return len(page.Items) > 0 || page.Ended != nil, nil
	})
	if err != nil {
		return nil, err
	}
	return &page, nil
}

// minPageItems is how many items a page has at least, if they exist. A slow writer stores each item
// in its own chunk, and a client that needed a request for each could never catch up.
const minPageItems = 64

// appendItems appends the next items of a stream to a page.
func appendItems(ctx context.Context, s *base.Service, p *apitype.StreamPageDoc, v *state.View, id state.StreamID) error {
	for len(p.Items) < minPageItems {
		items, err := s.Archive.Items(ctx, v, id, p.Next)
		if err != nil || len(items) == 0 {
			return err
		}
		for _, item := range items {
			p.Items = append(p.Items, apitype.StreamItem{Value: values.NewValueDoc(v, &item), Exact: item.Pickle})
		}
		p.Next += int64(len(items))
	}
	return nil
}

func newStreamEnd(e *state.StreamEnd) *apitype.StreamEnd {
	end := &apitype.StreamEnd{Reason: e.Reason}
	if e.Error != nil {
		doc := values.NewErrorDoc(e.Error)
		end.Error, end.Exact, end.Where = &doc, e.Error.Pickle, e.Error.Location
	}
	return end
}
