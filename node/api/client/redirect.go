package client

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

const (
	maxRedirects = 10 // as in net/http
	loginHint    = "use a URL that leads directly to a node, or let the proxy pass requests that have an Authorization header"
)

// doChecked is like hc.Do, but returns an *Error for a web page, or for a redirect that does not
// lead to a node. It follows no redirect that would turn a write into a GET.
func doChecked(hc *http.Client, req *http.Request) (*http.Response, error) {
	var redirect *http.Response // the last one that was followed
	checked := *hc
	checked.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		if next.Method != req.Method || hc.CheckRedirect == nil && len(via) >= maxRedirects {
			return http.ErrUseLastResponse
		}
		redirect = next.Response
		if hc.CheckRedirect != nil {
			return hc.CheckRedirect(next, via)
		}
		return nil
	}
	res, err := checked.Do(req)
	switch {
	case err != nil && redirect != nil:
		return nil, fmt.Errorf("%w (after %s)", err, redirectError(redirect).Error())
	case err != nil || !isWebPage(res):
		return res, err
	}
	defer func() { _ = res.Body.Close() }()
	if redirect != nil && res.StatusCode < 500 && !isRedirect(res) {
		return nil, redirectError(redirect)
	}
	return nil, Refusal(res)
}

func isRedirect(res *http.Response) bool {
	return res.StatusCode/100 == 3 && res.Header.Get("Location") != ""
}

// isWebPage reports whether a response is HTML, which no node sends to this client.
func isWebPage(res *http.Response) bool {
	return strings.HasPrefix(strings.ToLower(res.Header.Get("Content-Type")), "text/html")
}

// redirectError describes a redirect. It omits the query of the location, which may hold secrets.
func redirectError(res *http.Response) *Error {
	to, err := res.Location()
	if err != nil {
		to = &url.URL{}
	}
	location := url.URL{Scheme: to.Scheme, Host: to.Host, Path: to.Path}
	cause, hint := "a proxy in front of the node probably requires a login", loginHint
	if res.Request != nil && to.Path == res.Request.URL.Path && to.Host != "" {
		cause = "the node probably has another URL"
		hint = fmt.Sprintf("use %s://%s in the node's URL", to.Scheme, to.Host)
	}
	return &Error{Status: res.StatusCode, Message: fmt.Sprintf("the request was redirected to %s: %s", &location, cause), Hint: hint}
}

var pageTitle = regexp.MustCompile(`(?is)<title[^>]*>(.*?)</title>`)

// describeWebPage returns the message and the hint for an HTML response.
func describeWebPage(res *http.Response, body []byte) (message, hint string) {
	message = "the response is a web page"
	if title := pageTitle.FindSubmatch(body); title != nil {
		message += fmt.Sprintf(" (%.80q)", strings.Join(strings.Fields(html.UnescapeString(string(title[1]))), " "))
	}
	switch status := res.StatusCode; {
	case status < 300, status == http.StatusUnauthorized, status == http.StatusForbidden:
		return message + ": a proxy in front of the node probably requires a login, or the URL is not that of a node", loginHint
	case status >= 500:
		return message + ": a proxy probably cannot reach the node", "check that the node is running, and see the proxy's log"
	}
	return message + ": a proxy has refused the request, or the URL is not that of a node", "check the URL, and see the proxy's log"
}
