package main

// The clients of the working-day scenario: their connections and their /sync loops.

import (
	"errors"
	"net/url"
	"sync"
	"syscall"
	"time"

	"warbler/bench/kit"
)

const (
	// sharedConnections is the number of connections per node for all requests except long polls.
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

// withConnection calls attempt with a shared connection.
func (d *day) withConnection(u *user, attempt func(c *kit.Conn) error) error {
	return d.withFailover(u, func(node int) error {
		c := <-d.connections[node]
		defer func() { d.connections[node] <- c }()
		return attempt(c)
	})
}

// request makes one request on a shared connection.
func (d *day) request(u *user, method, path string, in, out interface{}) error {
	return d.withConnection(u, func(c *kit.Conn) error { return u.call(c, method, path, in, out, d.reqTimeout) })
}

// device is a client and what it has received. During the day, only the stream that carries
// messages uses received, and only the stream that carries to-device messages uses keys.
type device struct {
	*user
	isPhone  bool
	filter   string
	connect  time.Time           // when it is due to come online
	received map[int64]time.Time // by message number
	keys     map[int64]bool      // the numbers of the messages whose to-device message arrived

	mu        sync.Mutex // guards the fields below
	sightings map[membership][]sighting
	pushes    map[string]time.Time // by event ID
}

func newDevice(u *user, isPhone bool) *device {
	return &device{
		user: u, isPhone: isPhone, received: map[int64]time.Time{}, keys: map[int64]bool{},
		sightings: map[membership][]sighting{}, pushes: map[string]time.Time{},
	}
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
	caughtUp             time.Time   // when its first sync of the day returned
	polls                []*kit.Conn // one for each node, opened on first use
	syncs                int
}

// advance makes the next request of the stream, and returns the response and its time of arrival.
func (s *stream) advance(c *kit.Conn, wait, timeout time.Duration) (reply *syncReply, at time.Time, err error) {
	switch s.kind {
	case classicStream:
		reply, at, _, err = s.sync(c, s.since, s.filter, wait, timeout)
	case roomListStream:
		reply, at, _, err = s.slidingSync(c, s.since, roomListRequest, wait, timeout)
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

// stayOnline connects the stream at its planned time, and syncs until the day is over.
func (d *day) stayOnline(s *stream) {
	v := s.device
	time.Sleep(time.Until(v.connect))
	for wait := time.Duration(0); ; {
		var reply *syncReply
		var at time.Time
		err := d.withFailover(v.user, func(node int) (err error) {
			reply, at, err = s.advance(s.polls[node], wait, d.reqTimeout)
			if d.isOver.Load() {
				return nil // The poll was interrupted.
			}
			return err
		})
		if d.isOver.Load() {
			return
		}
		if err != nil {
			d.fail("sync", err)
			time.Sleep(retryDelay)
			continue
		}
		for _, t := range reply.timelines {
			if t.isLimited {
				d.fillGap(v, t.room, t.prevBatch)
			}
			for _, e := range t.events {
				d.receive(v, e, at)
			}
		}
		d.recordSignals(v, reply.signals, at)
		for _, e := range reply.toDevice {
			if k := e.Content.Mark; k != nil && !v.keys[k.N] {
				v.keys[k.N] = true
				d.outstanding.Add(-1)
			}
		}
		if wait == 0 {
			s.caughtUp, wait = at, longPoll
		}
		s.syncs++
	}
}

func (d *day) receive(v *device, e event, at time.Time) {
	k := e.Content.Mark
	if k == nil {
		return
	}
	if _, isKnown := v.received[k.N]; isKnown {
		d.phase.Check("delivered_twice", 1)
		return
	}
	v.received[k.N] = at
	d.outstanding.Add(-1)
}

// fillGap fetches the messages that a limited timeline omitted. The gap ends at a message that the
// device already has, or at an event from the setup.
func (d *day) fillGap(v *device, roomID, from string) {
	for from != "" {
		var page messagesReply
		path := roomPath(&room{id: roomID}) + "/messages?dir=b&limit=50&from=" + url.QueryEscape(from)
		if err := d.request(v.user, "GET", path, nil, &page); err != nil {
			d.fail("gap", err)
			return
		}
		for _, e := range page.Chunk {
			if e.Content.Mark == nil || !v.received[e.Content.Mark.N].IsZero() {
				return
			}
			d.receive(v, e, time.Now())
		}
		from = page.End
	}
}
