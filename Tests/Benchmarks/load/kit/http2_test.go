package kit

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

func TestMultiplexerUsesOneConnectionAndDecompresses(t *testing.T) {
	var clients sync.Map
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		clients.Store(q.RemoteAddr, true)
		if q.Method == "GET" {
			cancel()
			<-q.Context().Done()
			return
		}
		w.Header().Set("Content-Encoding", q.Header.Get("Accept-Encoding"))
		compressor := gzip.NewWriter(w)
		io.Copy(compressor, q.Body)
		compressor.Close()
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	target, _ := ParseTarget(server.URL, true)
	m := NewMultiplexer(target)
	echo := func(int) {
		if status, body, err := m.Do("POST", "/", "", []byte("text"), time.Minute); status != 200 || string(body) != "text" {
			t.Errorf("got %d, %q and %v", status, body, err)
		}
	}
	Parallel(4, 4, echo)
	if _, _, err := m.WithContext(ctx).Do("GET", "/", "", nil, time.Minute); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled request returned %v", err)
	}
	echo(0)
	count := 0
	clients.Range(func(_, _ interface{}) bool { count++; return true })
	if count != 1 {
		t.Errorf("%d connections", count)
	}
}
