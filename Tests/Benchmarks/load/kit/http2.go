package kit

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// Requester sends one request, and returns the status and the body of the response.
type Requester interface {
	Do(method, path, token string, body []byte, timeout time.Duration) (int, []byte, error)
}

// Multiplexer is one HTTP/2 connection over TLS that accepts gzip, like that of a browser or an app.
// It is dialled on first use, and several goroutines can use it at once.
type Multiplexer struct {
	t         *Target
	transport *http.Transport
	ctx       context.Context
}

// NewMultiplexer returns a connection that is not dialled yet.
func NewMultiplexer(t *Target) Multiplexer {
	return Multiplexer{t, &http.Transport{
		DialContext:       (&net.Dialer{Timeout: 30 * time.Second, KeepAlive: -1}).DialContext,
		TLSClientConfig:   t.tls.Clone(),
		ForceAttemptHTTP2: true,
		// Otherwise, each request that starts during the handshake would dial again.
		MaxConnsPerHost: 1,
	}, context.Background()}
}

// WithContext returns the same connection, whose requests are reset when ctx ends.
func (m Multiplexer) WithContext(ctx context.Context) Multiplexer {
	m.ctx = ctx
	return m
}

// Do sends one request, and returns the decompressed response.
func (m Multiplexer) Do(method, path, token string, body []byte, timeout time.Duration) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "https://"+m.t.host+m.t.prefix+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	// With an explicit header, net/http does not allocate a decompressor for each response.
	request.Header.Set("Accept-Encoding", "gzip")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := m.transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if response.ProtoMajor != 2 {
		return 0, nil, errors.New("bad_http_version")
	}
	content, err := readAll(response.Body, response.ContentLength)
	if err == nil && response.Header.Get("Content-Encoding") == "gzip" {
		content, err = gunzip(content)
	}
	return response.StatusCode, content, err
}

// readAll is io.ReadAll with one allocation, if the size is right. An unknown size is -1.
func readAll(source io.Reader, size int64) ([]byte, error) {
	buffer := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := buffer.ReadFrom(source)
	return buffer.Bytes(), err
}

var decompressors = sync.Pool{New: func() interface{} { return new(gzip.Reader) }}

func gunzip(compressed []byte) ([]byte, error) {
	reader := decompressors.Get().(*gzip.Reader)
	defer decompressors.Put(reader)
	if err := reader.Reset(bytes.NewReader(compressed)); err != nil {
		return nil, err
	}
	// The last four bytes of a gzip stream are its original size.
	return readAll(reader, int64(binary.LittleEndian.Uint32(compressed[len(compressed)-4:])))
}
