package main

// The clients of the working-day scenario: their connections and their /sync loops.

import (
	"errors"
	"net/url"
	"time"

	"warbler/bench/kit"
)

const (
	// sharedConnections is the number of connections per node for all requests except long polls.
	// A second connection for each device would exceed the limit on open files.
	sharedConnections = 128
	longPoll          = 30 * time.Second
	retryDelay        = 500 * time.Millisecond
)

func newConnections(targets []*kit.Target) []chan *kit.Conn {
	var all []chan *kit.Conn
	for _, t := range targets {
		idle := make(chan *kit.Conn, sharedConnections)
		for len(idle) < cap(idle) {
			idle <- kit.NewConn(t)
		}
		all = append(all, idle)
	}
	return all
}

// withFailover calls attempt with the index of the user's node. With -day-failover, it repeats a
// request that failed without a response or with a server error on the next node, until -timeout.
func (r *runner) withFailover(u *user, attempt func(node int) error) error {
	var deadline time.Time
	for node := u.index; ; node++ {
		err := attempt(node % len(r.targets))
		var rejection *kit.APIError
		if err == nil || !r.dayFailover || errors.As(err, &rejection) && rejection.Status < 500 {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(r.reqTimeout)
		} else if time.Now().After(deadline) {
			return err
		}
		r.retries.Add(1)
		if (node+1-u.index)%len(r.targets) == 0 {
			time.Sleep(retryDelay) // Every node has failed.
		}
	}
}

// request makes one request on a shared connection.
func (d *day) request(u *user, method, path string, in, out interface{}) error {
	return d.withFailover(u, func(node int) error {
		c := <-d.connections[node]
		defer func() { d.connections[node] <- c }()
		return u.call(c, method, path, in, out, d.reqTimeout)
	})
}

// device is a client that long-polls /sync. Only its own goroutine changes it during the day.
type device struct {
	*user
	filter, since string
	connect       time.Time           // when it is due to come online
	caughtUp      time.Time           // when its first sync of the day returned
	polls         []*kit.Conn         // one for each node, opened on first use
	received      map[int64]time.Time // by message number
	keys          map[int64]bool      // the numbers of the messages whose to-device message arrived
	syncs         int
}

// stayOnline connects the device at its planned time, and syncs until the day is over.
func (d *day) stayOnline(v *device) {
	time.Sleep(time.Until(v.connect))
	for wait := time.Duration(0); ; {
		var reply *syncReply
		var at time.Time
		err := d.withFailover(v.user, func(node int) (err error) {
			reply, at, _, err = v.sync(v.polls[node], v.since, v.filter, wait, d.reqTimeout)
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
		for id, joined := range reply.Rooms.Join {
			if joined.Timeline.Limited {
				d.fillGap(v, id, joined.Timeline.PrevBatch)
			}
			for _, e := range joined.Timeline.Events {
				d.receive(v, e, at)
			}
		}
		for _, e := range reply.ToDevice.Events {
			if k := e.Content.Mark; k != nil && !v.keys[k.N] {
				v.keys[k.N] = true
				d.outstanding.Add(-1)
			}
		}
		if wait == 0 {
			v.caughtUp, wait = at, longPoll
		}
		v.since = reply.NextBatch
		v.syncs++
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
