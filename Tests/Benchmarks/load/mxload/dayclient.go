package main

// The clients of the working-day scenario: their connections and their /sync loops.

import (
	"context"
	"errors"
	"math"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warbler/bench/kit"
)

const (
	// sharedConnections is the number of connections per node for the setup, and in the basic profile
	// for all requests except long polls.
	// A second connection for each device would exceed the limit on open files.
	sharedConnections = 128
	longPoll          = 30 * time.Second
	retryDelay        = 500 * time.Millisecond
	// downTime is the time for which clients avoid a node that has refused a connection.
	downTime = time.Second
)

func newConnections(targets []*kit.Target, count int) []chan *kit.Conn {
	var all []chan *kit.Conn
	for _, t := range targets {
		idle := make(chan *kit.Conn, count)
		for len(idle) < cap(idle) {
			idle <- kit.NewConn(t)
		}
		all = append(all, idle)
	}
	return all
}

func closeConnections(all []chan *kit.Conn) {
	for _, idle := range all {
		for len(idle) > 0 {
			(<-idle).Close()
		}
	}
}

// nodeFor returns the node for a user's nth attempt. The users of a node spread evenly over the others.
func nodeFor(user, nth, nodes int) int {
	if nth%nodes == 0 {
		return user % nodes
	}
	return (user + 1 + (user/nodes+nth%nodes)%(nodes-1)) % nodes
}

// withFailover calls attempt with the index of the user's node. With -day-failover, it repeats a
// request that failed without a response or with a server error on another node, until -timeout.
func (r *runner) withFailover(u *user, attempt func(node int) error) error {
	var deadline time.Time
	for nth := 0; ; nth++ {
		node := nodeFor(u.index, nth, len(r.targets))
		if refused, ok := r.refusals.Load(node); ok && nth == 0 && time.Since(refused.(time.Time)) < downTime {
			continue
		}
		err := attempt(node)
		var rejection *kit.APIError
		if err == nil || !r.dayFailover || errors.As(err, &rejection) && rejection.Status < 500 {
			return err
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			r.refusals.Store(node, time.Now())
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(r.reqTimeout)
		} else if time.Now().After(deadline) {
			return err
		}
		r.retries.Add(1)
		if (nth+1)%len(r.targets) == 0 {
			time.Sleep(retryDelay) // Every node has failed.
		}
	}
}

// withConnection calls attempt with the device's own connection if it has one, and otherwise with a shared one.
func (d *day) withConnection(u *user, attempt func(c kit.Requester) error) error {
	return d.withFailover(u, func(node int) error {
		if u.links != nil && d.hasBegun.Load() {
			return attempt(u.links[node])
		}
		c := <-d.connections[node]
		defer func() { d.connections[node] <- c }()
		return attempt(c)
	})
}

// request makes one request that is not a long poll.
func (d *day) request(u *user, method, path string, in, out interface{}) error {
	return d.withConnection(u, func(c kit.Requester) error { return u.call(c, method, path, in, out, d.reqTimeout) })
}

// call holds the arguments of a request.
type call struct {
	method, path string
	in, out      interface{}
}

func get(path string) call { return call{method: "GET", path: path} }

// requests makes requests in order, until one fails.
func (d *day) requests(u *user, calls ...call) error {
	for _, c := range calls {
		if err := d.request(u, c.method, c.path, c.in, c.out); err != nil {
			return err
		}
	}
	return nil
}

// moment is an offset from the start of the day that goroutines share.
type moment struct{ offset atomic.Int64 }

const (
	always time.Duration = math.MinInt64
	never  time.Duration = math.MaxInt64
)

func (m *moment) get() time.Duration       { return time.Duration(m.offset.Load()) }
func (m *moment) set(offset time.Duration) { m.offset.Store(int64(offset)) }

func latest(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}

// device is a client and what it has received.
type device struct {
	*user
	number     int // its index among all devices
	isPhone    bool
	isNew      bool // it logs in during the day
	startsCold bool // in the wave, its app starts instead of resuming
	filter     string
	roomCount  int
	streams    []*stream // the first one carries the messages

	published moment // from when it receives room keys
	listening moment // from when it must receive every message
	online    moment // from when its latencies, typing notifications and receipts count

	claimedKeys, replacedKeys atomic.Int64
	outdated                  backlog[string] // the users whose keys it must query
	unsaved                   backlog[*msg]   // the messages whose room keys it must back up

	mu        sync.Mutex          // guards the fields below
	received  map[int64]time.Time // by message number
	keys      map[int64]bool      // the numbers of the messages whose to-device message arrived
	sightings map[membership][]sighting
	pushes    map[string]time.Time // by event ID
	openRoom  *room                // the room to which a phone subscribes
}

func newDevice(u *user, isPhone bool) *device {
	v := &device{
		user: u, isPhone: isPhone, received: map[int64]time.Time{}, keys: map[int64]bool{},
		sightings: map[membership][]sighting{}, pushes: map[string]time.Time{},
	}
	v.published.set(always)
	v.listening.set(always)
	kinds := []streamKind{classicStream}
	if isPhone {
		kinds = []streamKind{roomListStream, encryptionStream}
	}
	for _, kind := range kinds {
		v.streams = append(v.streams, &stream{device: v, kind: kind, isCurrent: make(chan struct{})})
	}
	return v
}

type streamKind int

const (
	classicStream    streamKind = iota // /sync
	roomListStream                     // sliding sync for rooms
	encryptionStream                   // sliding sync for to-device messages and device lists
)

// stream is one sequence of long polls of a device.
type stream struct {
	*device
	kind                 streamKind
	since, toDeviceSince string
	isFirstScreen        bool          // the next request of the room list asks only for the first rooms
	isCurrent            chan struct{} // closed when it has caught up
	catchUpTime          time.Duration
	polls                []*kit.Conn        // for a device without links: one for each node, opened on first use
	cancelPoll           context.CancelFunc // guarded by the device's mutex
	syncs                int
}

// advance makes the next request of the stream, and returns the response and its time of arrival.
func (s *stream) advance(c kit.Requester, wait, timeout time.Duration) (reply *syncReply, at time.Time, err error) {
	switch s.kind {
	case classicStream:
		filter := s.filter
		if s.since == "" && s.links != nil {
			filter = webInitialFilter
		}
		reply, at, _, err = s.sync(c, s.since, filter, wait, timeout)
	case roomListStream:
		reply, at, _, err = s.slidingSync(c, s.since, s.roomListRequest(), wait, timeout)
	case encryptionStream:
		reply, at, _, err = s.slidingSync(c, s.since, encryptionRequest(s.toDeviceSince), wait, timeout)
	}
	if err == nil {
		if s.since = reply.next; reply.toDeviceNext != "" {
			s.toDeviceSince = reply.toDeviceNext
		}
	}
	return reply, at, err
}

// connect starts the streams of a device at an offset from the start of the day.
func (d *day) connect(v *device, offset time.Duration) {
	for _, s := range v.streams {
		for node := 0; node < len(d.targets) && v.links == nil; node++ {
			s.polls = append(s.polls, kit.NewConn(d.targets[node]))
		}
		d.online.Add(1)
		go func(s *stream) {
			defer d.online.Done()
			time.Sleep(offset - d.now())
			d.stayOnline(s, d.start.Add(offset))
		}(s)
	}
}

// disconnect ends all streams, and waits for the requests that their responses have caused.
func (d *day) disconnect() {
	d.isOver.Store(true)
	for _, v := range d.devices {
		v.mu.Lock()
		for _, s := range v.streams {
			s.restartPoll()
			for _, c := range s.polls {
				c.Interrupt()
			}
		}
		v.mu.Unlock()
	}
	d.online.Wait()
	await(never, func() bool { return d.reactions.Load() == 0 })
}

// restartPoll abandons the current request on a device's link. The caller holds the device's mutex.
func (s *stream) restartPoll() {
	if s.cancelPoll != nil {
		s.cancelPoll()
	}
}

// nextReply advances a stream. It returns no response if the request was abandoned.
func (d *day) nextReply(s *stream, wait time.Duration) (reply *syncReply, at time.Time, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s.mu.Lock()
	s.cancelPoll = cancel
	s.mu.Unlock()
	err = d.withFailover(s.user, func(node int) (err error) {
		if d.isOver.Load() {
			return nil
		}
		if s.links == nil {
			reply, at, err = s.advance(s.polls[node], wait, d.reqTimeout)
		} else {
			reply, at, err = s.advance(s.links[node].WithContext(ctx), wait, d.reqTimeout)
		}
		if err != nil && (d.isOver.Load() || ctx.Err() != nil) {
			reply, err = nil, nil
		}
		return err
	})
	return reply, at, err
}

// stayOnline syncs until the day is over. The stream was due to start at the given time.
func (d *day) stayOnline(s *stream, due time.Time) {
	s.isFirstScreen = s.kind == roomListStream && (s.isNew || s.startsCold)
	// When Element X starts, its encryption connection has no position, so it queries all users again.
	forgetsKeys := s.kind == encryptionStream && s.startsCold
	if forgetsKeys {
		s.since = ""
	}
	for wait := time.Duration(0); !d.isOver.Load(); {
		reply, at, err := d.nextReply(s, wait)
		if err != nil {
			d.fail("sync", err)
			time.Sleep(retryDelay)
		}
		if err != nil || reply == nil {
			continue
		}
		s.syncs++
		d.handle(s.device, reply, at)
		if s.isFirstScreen {
			s.isFirstScreen = false
		} else if wait == 0 {
			s.catchUpTime, wait = at.Sub(due), longPoll
			if forgetsKeys {
				d.refreshKeys(s.device, d.userIDs())
			}
			if s.kind != encryptionStream && s.isNew {
				s.listening.set(d.now())
			}
			if s.kind != encryptionStream && s.online.get() == never {
				s.online.set(d.now())
			}
			close(s.isCurrent)
		}
	}
}

func (d *day) userIDs() (ids []string) {
	for _, u := range d.pool[:d.dayUsers] {
		ids = append(ids, u.id)
	}
	return ids
}

// handle records the content of a response, and starts the requests with which a client reacts to it.
func (d *day) handle(v *device, reply *syncReply, at time.Time) {
	for _, t := range reply.timelines {
		// A new device does not load the history of its rooms.
		hasGap := t.isLimited && v.listening.get() != never
		for _, e := range t.events {
			hasGap = hasGap && !d.endsGap(v, t.room, e)
		}
		if hasGap {
			d.fillGap(v, t.room, t.prevBatch)
		}
		for _, e := range t.events {
			if !v.receive(e, at) && !t.isInitial {
				d.phase.Check("delivered_twice", 1)
			}
		}
	}
	d.recordSignals(v, reply.signals, at)
	var roomKeys []*msg
	v.mu.Lock()
	for _, e := range reply.toDevice {
		if k := e.Content.Mark; k != nil && !v.keys[k.N] {
			v.keys[k.N] = true
			roomKeys = append(roomKeys, d.numbered[k.N])
		}
	}
	v.mu.Unlock()
	if d.profile.isEncrypted {
		d.refreshKeys(v, reply.changedUsers)
		if roomKeys != nil {
			d.backUp(v, roomKeys)
			d.replaceClaimedKeys(v)
		}
	}
}

// receive records a message. It returns false if the device already has the message.
func (v *device) receive(e event, at time.Time) bool {
	if e.Content.Mark == nil {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	_, isKnown := v.received[e.Content.Mark.N]
	if !isKnown {
		v.received[e.Content.Mark.N] = at
	}
	return !isKnown
}

// endsGap returns whether the device needs no earlier event of a room. That is true of a message
// that the device already has, and of an event from the setup.
func (d *day) endsGap(v *device, roomID string, e event) bool {
	if e.Content.Mark == nil {
		j := d.joins[roomID]
		return j == nil || j.user.id != e.Sender
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.received[e.Content.Mark.N].IsZero()
}

// fillGap fetches the messages that a limited timeline omitted.
func (d *day) fillGap(v *device, roomID, from string) {
	for from != "" {
		var page messagesReply
		path := roomPath(&room{id: roomID}) + "/messages?dir=b&limit=50&from=" + url.QueryEscape(from)
		err := d.request(v.user, "GET", path, nil, &page)
		if err != nil {
			d.fail("gap", err)
			return
		}
		for _, e := range page.Chunk {
			if d.endsGap(v, roomID, e) {
				return
			}
			v.receive(e, time.Now())
		}
		from = page.End
	}
}
