package main

// Requests and responses of /sync and of sliding sync.

import (
	"errors"
	"net/url"
	"strconv"
	"time"

	"warbler/bench/kit"
)

// syncReply holds the parts of either kind of response that the checks need.
type syncReply struct {
	next, toDeviceNext string
	timelines          []timeline
	toDevice           []event
	signals            []signal
	changedUsers       []string // those whose device keys are outdated
}

type timeline struct {
	room, prevBatch string
	isLimited       bool
	isInitial       bool // a sliding sync has sent the whole room, so the events may be known
	events          []event
}

// signal is a read receipt, or a typing notification if it has no event.
type signal struct{ room, user, event string }

// eventsIn returns the timeline of a room, and whether the response contains the room.
func (r *syncReply) eventsIn(room string) ([]event, bool) {
	for _, t := range r.timelines {
		if t.room == room {
			return t.events, true
		}
	}
	return nil, false
}

// sync makes one /sync call. It returns the time at which the whole response had
// arrived (before it was parsed) and its size.
func (u *user) sync(c kit.Requester, since, filter string, poll, timeout time.Duration) (*syncReply, time.Time, int, error) {
	path := v3 + "/sync?" + parameter("filter", filter) + parameter("since", since)
	return u.poll(c, "GET", path, nil, poll, timeout, (*syncReply).scan)
}

const slidingSyncPath = "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync?"

// slidingSync is like sync, for simplified sliding sync (MSC4186).
func (u *user) slidingSync(c kit.Requester, pos string, body []byte, poll, timeout time.Duration) (*syncReply, time.Time, int, error) {
	path := slidingSyncPath + parameter("pos", pos)
	return u.poll(c, "POST", path, body, poll, timeout, (*syncReply).scanSliding)
}

func parameter(name, value string) string {
	if value == "" {
		return ""
	}
	return name + "=" + url.QueryEscape(value) + "&"
}

func (u *user) poll(
	c kit.Requester, method, path string, body []byte, poll, timeout time.Duration, scan func(*syncReply, *kit.Scanner),
) (*syncReply, time.Time, int, error) {
	if u.hidesPresence {
		path += "set_presence=offline&"
	}
	status, response, err := c.Do(method, path+"timeout="+strconv.FormatInt(poll.Milliseconds(), 10), u.token, body, poll+timeout)
	at := time.Now()
	if err == nil {
		err = kit.Decode(status, response, nil)
	}
	if err != nil {
		return nil, at, 0, err
	}
	reply, s := &syncReply{}, kit.NewScanner(response)
	scan(reply, s)
	if err = s.Finish(); err == nil && reply.next == "" {
		err = errors.New("bad_sync_reply")
	}
	return reply, at, len(response), err
}

func (r *syncReply) scan(s *kit.Scanner) {
	room := func(id []byte) {
		t := timeline{room: string(id)}
		s.Object(func(key []byte) {
			switch string(key) {
			case "timeline":
				t.scan(s, "events")
			case "ephemeral":
				s.Member("events", func() { s.Array(func() { r.scanSignals(s, t.room) }) })
			}
		})
		r.timelines = append(r.timelines, t)
	}
	s.Object(func(key []byte) {
		switch string(key) {
		case "next_batch":
			r.next = s.Text()
		case "rooms":
			s.Member("join", func() { s.Object(room) })
		case "to_device":
			r.scanToDevice(s)
		case "device_lists":
			r.scanDeviceLists(s)
		}
	})
}

func (r *syncReply) scanSliding(s *kit.Scanner) {
	extension := func(name []byte) {
		switch string(name) {
		case "to_device":
			r.scanToDevice(s)
		case "e2ee":
			s.Member("device_lists", func() { r.scanDeviceLists(s) })
		case "typing", "receipts":
			s.Member("rooms", func() { s.Object(func(id []byte) { r.scanSignals(s, string(id)) }) })
		}
	}
	s.Object(func(key []byte) {
		switch string(key) {
		case "pos":
			r.next = s.Text()
		case "rooms":
			s.Object(func(id []byte) {
				t := timeline{room: string(id)}
				t.scan(s, "timeline")
				r.timelines = append(r.timelines, t)
			})
		case "extensions":
			s.Object(extension)
		}
	})
}

func (t *timeline) scan(s *kit.Scanner, eventsKey string) {
	s.Object(func(key []byte) {
		switch string(key) {
		case eventsKey:
			t.events = scanEvents(s)
		case "limited":
			t.isLimited = s.Bool()
		case "initial":
			t.isInitial = s.Bool()
		case "prev_batch":
			t.prevBatch = s.Text()
		}
	})
}

func (r *syncReply) scanToDevice(s *kit.Scanner) {
	s.Object(func(key []byte) {
		switch string(key) {
		case "events":
			r.toDevice = scanEvents(s)
		case "next_batch":
			r.toDeviceNext = s.Text()
		}
	})
}

func (r *syncReply) scanDeviceLists(s *kit.Scanner) {
	s.Member("changed", func() { s.Array(func() { r.changedUsers = append(r.changedUsers, s.Text()) }) })
}

// scanSignals reads an m.typing or m.receipt event.
func (r *syncReply) scanSignals(s *kit.Scanner, room string) {
	s.Member("content", func() {
		s.Object(func(key []byte) {
			if string(key) == "user_ids" {
				s.Array(func() { r.signals = append(r.signals, signal{room, s.Text(), ""}) })
				return
			}
			s.Member("m.read", func() {
				s.Object(func(user []byte) { r.signals = append(r.signals, signal{room, string(user), string(key)}) })
			})
		})
	})
}

func scanEvents(s *kit.Scanner) (events []event) {
	s.Array(func() {
		var e event
		s.Object(func(key []byte) {
			switch string(key) {
			case "event_id":
				e.ID = s.Text()
			case "type":
				e.Type = s.Text()
			case "sender":
				e.Sender = s.Text()
			case "content":
				s.Member("org.mxload", func() { e.Content.Mark = scanMark(s) })
			}
		})
		events = append(events, e)
	})
	return events
}

func scanMark(s *kit.Scanner) *mark {
	k := &mark{}
	s.Object(func(key []byte) {
		switch string(key) {
		case "run":
			k.Run = s.Text()
		case "n":
			k.N = s.Int()
		}
	})
	return k
}
