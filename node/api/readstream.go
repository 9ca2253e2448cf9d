package api

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// streamPage holds consecutive items of a stream.
type streamPage struct {
	Items []streamItem `json:"items"` // empty if nothing new arrived in time
	Next  int64        `json:"next"`  // index of the next item
	Ended *streamEnd   `json:"ended"` // why the stream ended; null while more may follow
}

type streamItem struct {
	Value *valueDoc `json:"value"`
	Exact string    `json:"exact,omitempty"` // the pickled form that Python needs, besides the value, to reconstruct the object
}

type streamEnd struct {
	Reason string           `json:"reason"` // complete, errored, cancelled, abandoned, crashed, timeout or recurred
	Error  *apitype.Failure `json:"error"`  // the error that the task raised
	Exact  string           `json:"exact,omitempty"`
	Where  string           `json:"where,omitempty"` // the step and node that raised it
}

// readStream responds as soon as there are items at or after an index, or the stream has ended. The
// client counts as a reader, so a task that is waiting for its readers resumes.
func (s *Server) readStream(w http.ResponseWriter, r *http.Request, params *apitype.ReadStreamQuery) (*streamPage, error) {
	name := params.StreamID
	page := streamPage{Items: []streamItem{}, Next: params.From}
	id, _ := state.ParseStreamID(name)
	var release func() // set once the client counts as a reader, which requires access to the stream
	defer func() {
		if release != nil {
			release()
		}
	}()
	_, err := s.await(w, r, params.WorkspaceID, []string{id.Run}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		v, err := s.Archive.WithRun(ctx, v, id.Run)
		if err != nil {
			return false, err
		}
		stream := v.Stream(id)
		if _, ok := findVisibleRun(v, params.WorkspaceID, id.Run); !ok || stream == nil {
			return false, notFound("stream", name)
		}
		if release == nil {
			if release, err = s.RegisterStreamReader(name, page.Next); err != nil {
				return false, err
			}
		}
		if err := page.read(ctx, s.Archive, v, id); err != nil {
			return false, err
		}
		if ending := scheduler.StreamEnding(v, stream); ending != nil && len(page.Items) == 0 {
			page.Ended = newStreamEnd(ending)
		}
		return len(page.Items) > 0 || page.Ended != nil, nil
	})
	if err != nil {
		return nil, err
	}
	return &page, nil
}

// read appends the next items to the page.
func (p *streamPage) read(ctx context.Context, source Archive, v *state.View, id state.StreamID) error {
	items, err := source.Items(ctx, v, id, p.Next)
	for _, item := range items {
		p.Items = append(p.Items, streamItem{newValueDoc(v, &item), item.Pickle})
	}
	p.Next += int64(len(items))
	return err
}

func newStreamEnd(e *state.StreamEnd) *streamEnd {
	end := &streamEnd{Reason: e.Reason}
	if e.Error != nil {
		doc := newErrorDoc(e.Error)
		end.Error, end.Exact, end.Where = &doc, e.Error.Pickle, e.Error.Location
	}
	return end
}
