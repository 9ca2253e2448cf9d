package api

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// streamPage has items of a stream that follow each other.
type streamPage struct {
	Items []streamItem `json:"items"` // none if nothing new came in time
	Next  int64        `json:"next"`  // the number of the item after them
	Ended *streamEnd   `json:"ended"` // why nothing follows, null as long as something may
}

type streamItem struct {
	Value *valueDoc `json:"value"`
	Exact string    `json:"exact,omitempty"` // what Python needs beside the value to make the object that there was
}

type streamEnd struct {
	Reason string           `json:"reason"` // complete, errored, cancelled, abandoned, crashed, timeout or recurred
	Error  *apitype.Failure `json:"error"`  // what the task has raised
	Exact  string           `json:"exact,omitempty"`
	Where  string           `json:"where,omitempty"` // which step that was, and on which node
}

// readStream answers as soon as there are items from a number on, or the stream has ended. The client counts as a reader, so that a task that
// waits for its readers goes on.
func (s *Server) readStream(w http.ResponseWriter, r *http.Request, params *apitype.ReadStreamQuery) (*streamPage, error) {
	name := params.StreamID
	page := streamPage{Items: []streamItem{}, Next: params.From}
	id, _ := state.ParseStreamID(name)
	var over func() // set once the client counts as a reader, which it does only if it may see the stream
	defer func() {
		if over != nil {
			over()
		}
	}()
	_, err := s.await(w, r, params.WorkspaceID, []string{id.Run}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		v, err := s.Archive.WithRun(ctx, v, id.Run)
		if err != nil {
			return false, err
		}
		stream := v.Stream(id)
		if _, ok := seeRun(v, params.WorkspaceID, id.Run); !ok || stream == nil {
			return false, notFound("stream", name)
		}
		if over == nil {
			if over, err = s.ReadsStream(name, page.Next); err != nil {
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

// read takes the next items.
func (p *streamPage) read(ctx context.Context, from Archive, v *state.View, id state.StreamID) error {
	items, err := from.Items(ctx, v, id, p.Next)
	for _, item := range items {
		p.Items = append(p.Items, streamItem{newValueDoc(v, &item), item.Exact})
	}
	p.Next += int64(len(items))
	return err
}

func newStreamEnd(e *state.Ending) *streamEnd {
	end := &streamEnd{Reason: e.Reason}
	if e.Error != nil {
		doc := newErrorDoc(e.Error)
		end.Error, end.Exact, end.Where = &doc, e.Error.Exact, e.Error.Where
	}
	return end
}
