package main

import (
	"fmt"
	"math"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"warbler/bench/kit"
)

// msg is one message offered to the server. Times are monotonic.
type msg struct {
	n      int64
	room   *room
	sender *user
	start  time.Time // when it was sent, or was due to be sent (open loop)
	acked  time.Time // zero if it never was
	id     string
}

func (r *runner) newMsg(rm *room, u *user, start time.Time) *msg {
	return &msg{n: atomic.AddInt64(&r.nextMsg, 1), room: rm, sender: u, start: start}
}

func (r *runner) body(m *msg) []byte { return r.marked(m, `"msgtype":"m.text","body":"`+r.pad+`"`) }

// marked returns the content that consists of the given members and the mark of the message.
func (r *runner) marked(m *msg, members string) []byte {
	return []byte(`{` + members + `,"org.mxload":{"run":"` + r.runID + `","n":` + strconv.FormatInt(m.n, 10) + `}}`)
}

// txn is unique for the message: sending again with it must not create another event.
func (r *runner) txn(m *msg) string { return "mx" + r.runID + "-" + strconv.FormatInt(m.n, 10) }

func (r *runner) post(c *kit.Conn, m *msg) error {
	id, err := m.sender.send(c, m.room.path+r.txn(m), r.body(m), r.reqTimeout)
	if err == nil {
		m.acked, m.id = time.Now(), id
	}
	return err
}

// seat is one sending client: a member of a room with a connection of its own.
type seat struct {
	rm *room
	u  *user
	c  *kit.Conn
}

// seats distributes n senders over the rooms and their members.
func seats(rooms []*room, n int) []*seat {
	out := make([]*seat, n)
	for i := range out {
		rm := rooms[i%len(rooms)]
		u := rm.members[(i/len(rooms))%len(rm.members)]
		out[i] = &seat{rm, u, kit.NewConn(u.t)}
	}
	return out
}

// closedLoop has every seat send one message after another for d (or until
// total messages were sent, if total > 0). It returns all messages offered.
func (r *runner) closedLoop(p *kit.Phase, ss []*seat, d time.Duration, total int) []*msg {
	per := make([][]*msg, len(ss))
	var left = int64(total)
	var wg sync.WaitGroup
	end := time.Now().Add(d)
	for i, s := range ss {
		wg.Add(1)
		go func(i int, s *seat) {
			defer wg.Done()
			defer s.c.Close()
			for {
				if total > 0 {
					if atomic.AddInt64(&left, -1) < 0 {
						return
					}
				} else if !time.Now().Before(end) {
					return
				}
				m := r.newMsg(s.rm, s.u, time.Now())
				per[i] = append(per[i], m)
				if err := r.post(s.c, m); err != nil {
					p.Fail(err)
					time.Sleep(10 * time.Millisecond) // do not spin on a dead server
				}
			}
		}(i, s)
	}
	wg.Wait()
	var all []*msg
	for _, x := range per {
		all = append(all, x...)
	}
	return all
}

// openLoop offers messages at a fixed rate whether or not the server keeps up.
// Latency counts from the time a message was due, so a stall is charged to every
// message it delays (no coordinated omission). Messages still waiting when the
// drain time is over are dropped and counted.
func (r *runner) openLoop(p *kit.Phase, ss []*seat, rate float64, d time.Duration) []*msg {
	n := int(rate * d.Seconds())
	due := make(chan *msg, n+1)
	all := make([]*msg, n)
	t0 := time.Now().Add(20 * time.Millisecond)
	deadline := t0.Add(d + r.drain)
	for i := range all {
		s := ss[i%len(ss)]
		all[i] = r.newMsg(s.rm, s.u, t0.Add(time.Duration(float64(i)/rate*1e9)))
	}
	var dropped int64
	var wg sync.WaitGroup
	workers := r.openWorkers
	for k := 0; k < workers; k++ {
		wg.Add(1)
		go func() {
			defer wg.Done()
			conns := map[*kit.Target]*kit.Conn{}
			for m := range due {
				if time.Now().After(deadline) {
					atomic.AddInt64(&dropped, 1)
					continue
				}
				c := conns[m.sender.t]
				if c == nil {
					c = kit.NewConn(m.sender.t)
					conns[m.sender.t] = c
				}
				if err := r.post(c, m); err != nil {
					p.Fail(err)
				}
			}
			for _, c := range conns {
				c.Close()
			}
		}()
	}
	for _, m := range all {
		if w := time.Until(m.start); w > 0 {
			time.Sleep(w)
		}
		due <- m
	}
	close(due)
	wg.Wait()
	if dropped > 0 {
		p.CountError("open_loop_dropped", dropped)
	}
	return all
}

func ackLatencies(all []*msg) (s kit.Samples, last time.Time) {
	for _, m := range all {
		if m.id != "" {
			s = append(s, m.acked.Sub(m.start))
			if m.acked.After(last) {
				last = m.acked
			}
		}
	}
	return
}

// reportSteadiness reports the rate of acknowledgements in each whole interval, if there are several.
func reportSteadiness(p *kit.Phase, all []*msg, began time.Time, length time.Duration) {
	rates := make([]float64, length/kit.Interval)
	for _, m := range all {
		if i := int(m.acked.Sub(began) / kit.Interval); m.id != "" && i < len(rates) {
			rates[i]++
		}
	}
	lowest, sum := math.Inf(1), 0.0
	for i := range rates {
		rates[i] /= kit.Interval.Seconds()
		lowest, sum = math.Min(lowest, rates[i]), sum+rates[i]
	}
	if len(rates) > 1 && sum > 0 {
		p.Series["acked msgs/s"] = rates
		p.Metric("lowest interval over the mean", "%", 100*lowest*float64(len(rates))/sum, kit.Higher)
	}
}

// verifyHistory reads the rooms back through /messages and checks that every
// acknowledged message is there exactly once under the event id that was
// acknowledged, that nothing else of this run's messages is, and that a message
// acknowledged before another was sent stands before it.
func (r *runner) verifyHistory(p *kit.Phase, all []*msg) {
	byRoom := map[*room][]*msg{}
	ids := map[string]bool{}
	for _, m := range all {
		byRoom[m.room] = append(byRoom[m.room], m)
		if m.id != "" {
			if ids[m.id] {
				p.Check("event_id_reused", 1)
			}
			ids[m.id] = true
		}
	}
	p.Check("event_id_reused", 0)
	var rooms []*room
	for rm := range byRoom {
		rooms = append(rooms, rm)
	}
	kit.Parallel(len(rooms), 4, func(i int) {
		rm := rooms[i]
		want := map[int64]*msg{}
		for _, m := range byRoom[rm] {
			want[m.n] = m
		}
		var seq []event
		err := r.withFailover(rm.members[0], func(node int) (err error) {
			seq, err = r.readBack(r.targets[node], rm, want)
			return err
		})
		if err != nil {
			p.Fail(err)
			p.Check("verify_incomplete", 1)
			return
		}
		r.verifySequence(p, want, seq)
	})
}

// readBack pages backwards from the end of the room until all acknowledged
// messages of want were seen or the room's start is reached; oldest first.
func (r *runner) readBack(t *kit.Target, rm *room, want map[int64]*msg) ([]event, error) {
	u, c := rm.members[0], kit.NewConn(t)
	defer c.Close()
	left := 0
	for _, m := range want {
		if m.id != "" {
			left++
		}
	}
	seen := map[int64]bool{}
	var rev []event
	from := ""
	for {
		page, _, err := u.messages(c, rm.id, from, 500, r.reqTimeout)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Chunk {
			if k := e.Content.Mark; k != nil && k.Run == r.runID && want[k.N] != nil {
				rev = append(rev, e)
				if !seen[k.N] && want[k.N].id != "" {
					left--
				}
				seen[k.N] = true
			}
		}
		if left <= 0 || page.End == "" || len(page.Chunk) == 0 {
			break
		}
		from = page.End
	}
	for i, j := 0, len(rev)-1; i < j; i, j = i+1, j-1 {
		rev[i], rev[j] = rev[j], rev[i]
	}
	return rev, nil
}

// verifySequence checks one room's events, oldest first, against what was sent.
func (r *runner) verifySequence(p *kit.Phase, want map[int64]*msg, seq []event) {
	count := map[int64]int{}
	var dup, wrongID, reorder int64
	var maxStart time.Time
	for _, e := range seq {
		m := want[e.Content.Mark.N]
		count[m.n]++
		if count[m.n] > 1 {
			dup++
			continue
		}
		if m.id != "" && m.id != e.ID {
			wrongID++
		}
		// A message acknowledged before an earlier one in the timeline was even sent
		// is out of real-time order.
		if m.id != "" && m.acked.Before(maxStart) {
			reorder++
		}
		if m.start.After(maxStart) {
			maxStart = m.start
		}
	}
	var lost, unacked int64
	for n, m := range want {
		if m.id != "" && count[n] == 0 {
			lost++
		}
		if m.id == "" && count[n] > 0 {
			unacked++ // the answer was lost, not the message: allowed
		}
	}
	p.Check("lost_after_ack", lost)
	p.Check("duplicated", dup)
	p.Check("wrong_event_id", wrongID)
	p.Check("real_time_order_broken", reorder)
	if unacked > 0 {
		p.Note("%d messages were stored although their request failed (allowed)", unacked)
	}
}

// verifyIdempotence sends some acknowledged messages again under their old
// transaction id: the answer must be the old event id.
func (r *runner) verifyIdempotence(p *kit.Phase, all []*msg) {
	var bad int64
	step := len(all)/50 + 1
	for i := 0; i < len(all); i += step {
		m := all[i]
		if m.id == "" {
			continue
		}
		c := kit.NewConn(m.sender.t)
		id, err := m.sender.send(c, m.room.path+r.txn(m), r.body(m), r.reqTimeout)
		c.Close()
		if err != nil {
			p.Fail(err)
		} else if id != m.id {
			bad++
		}
	}
	p.Check("txn_retry_made_new_event", bad)
}

// warmup is the length of the untimed closed loop before each timed one.
var warmup = 1500 * time.Millisecond

func (r *runner) sendRooms() []*room {
	r.need(r.users)
	return r.makeRooms("send", r.rooms, r.members)
}

func (r *runner) phaseSend() {
	rooms := r.sendRooms()
	for _, c := range kit.Ints(r.senders) {
		r.measure(fmt.Sprintf("send closed loop, %d senders, %d rooms of %d, %d B", c, r.rooms, r.members, r.bodyBytes), func(p *kit.Phase) {
			warm := r.closedLoop(p, seats(rooms, c), warmup, 0)
			var all []*msg
			var began time.Time
			r.timed(p, func() {
				began = time.Now()
				all = r.closedLoop(p, seats(rooms, c), r.seconds, 0)
			})
			lat, _ := ackLatencies(all)
			p.Metric("acked msgs/s", "1/s", float64(len(lat))/p.Seconds, kit.Higher)
			p.AddLatency("send ", lat)
			p.PerServerCPU("msgs", len(lat))
			reportSteadiness(p, all, began, r.seconds)
			r.verifyIdempotence(p, all)
			r.verifyHistory(p, append(warm, all...))
		})
	}
}

func (r *runner) phaseOpen() {
	rooms := r.sendRooms()
	for _, rate := range kit.Ints(r.openRates) {
		r.measure(fmt.Sprintf("send open loop, %d/s offered, %d rooms of %d, %d B", rate, r.rooms, r.members, r.bodyBytes), func(p *kit.Phase) {
			r.closedLoop(p, seats(rooms, 4), warmup, 0)
			var all []*msg
			r.timed(p, func() {
				all = r.openLoop(p, seats(rooms, r.rooms*r.members), float64(rate), r.seconds)
			})
			lat, last := ackLatencies(all)
			if len(lat) > 0 {
				p.Metric("acked msgs/s", "1/s", float64(len(lat))/last.Sub(all[0].start).Seconds(), kit.Info)
			}
			p.AddLatency("send ", lat)
			p.PerServerCPU("msgs", len(lat))
			r.verifyHistory(p, all)
		})
	}
}

func (r *runner) phaseLogin() {
	r.need(r.users)
	r.measure(fmt.Sprintf("login, %d at a time", r.loginC), func(p *kit.Phase) {
		var mu sync.Mutex
		var lat kit.Samples
		r.timed(p, func() {
			kit.Parallel(r.logins, r.loginC, func(i int) {
				u := r.pool[i%r.users]
				c := kit.NewConn(u.t) // a client that logs in has no connection yet
				defer c.Close()
				t := time.Now()
				_, err := u.login(c, r.reqTimeout)
				d := time.Since(t)
				if err != nil {
					p.Fail(err)
					return
				}
				mu.Lock()
				lat = append(lat, d)
				mu.Unlock()
			})
		})
		p.Metric("logins/s", "1/s", float64(len(lat))/p.Seconds, kit.Higher)
		p.AddLatency("login ", lat)
		p.PerServerCPU("logins", len(lat))
		p.Note("depends on the cost of the password hash the server is set to")
		u := *r.pool[0]
		u.password = "not the password"
		c := kit.NewConn(u.t)
		defer c.Close()
		if _, err := u.login(c, r.reqTimeout); err == nil {
			p.Check("wrong_password_accepted", 1)
		} else {
			p.Check("wrong_password_accepted", 0)
		}
	})
}

func (r *runner) phaseCreate() {
	r.need(r.users)
	r.measure(fmt.Sprintf("create room, %d at a time", r.createC), func(p *kit.Phase) {
		var mu sync.Mutex
		var lat kit.Samples
		ids := map[string]bool{}
		var reused int64
		r.timed(p, func() {
			kit.Parallel(r.creates, r.createC, func(i int) {
				u := r.pool[i%r.users].clone()
				defer u.c.Close()
				t := time.Now()
				id, err := u.createRoom("create", r.reqTimeout)
				d := time.Since(t)
				if err != nil {
					p.Fail(err)
					return
				}
				mu.Lock()
				lat = append(lat, d)
				if ids[id] {
					reused++
				}
				ids[id] = true
				mu.Unlock()
			})
		})
		p.Check("room_id_reused", reused)
		p.Metric("rooms/s", "1/s", float64(len(lat))/p.Seconds, kit.Higher)
		p.AddLatency("create ", lat)
		p.PerServerCPU("rooms", len(lat))
	})
}

// phaseJoin builds one room of joinMembers and times further single joins.
func (r *runner) phaseJoin() {
	r.need(r.joinMembers + r.joinSamples)
	u0 := r.pool[0].clone()
	id, err := u0.createRoom("big", r.reqTimeout)
	if err != nil {
		fatal(err)
	}
	u0.c.Close()
	r.measure(fmt.Sprintf("join: fill a room to %d members, %d at a time", r.joinMembers, r.setupC), func(p *kit.Phase) {
		r.timed(p, func() {
			kit.Parallel(r.joinMembers-1, r.setupC, func(i int) {
				u := r.pool[1+i].clone()
				defer u.c.Close()
				p.Fail(u.join(id, r.reqTimeout))
			})
		})
		p.Metric("joins/s", "1/s", float64(r.joinMembers-1)/p.Seconds, kit.Higher)
		p.PerServerCPU("joins", r.joinMembers-1)
	})
	r.measure(fmt.Sprintf("join: one user into a room of %d members", r.joinMembers), func(p *kit.Phase) {
		var lat kit.Samples
		r.timed(p, func() {
			for i := 0; i < r.joinSamples; i++ {
				u := r.pool[r.joinMembers+i].clone()
				u.whoami(r.reqTimeout) // connect, so that only the join is timed
				t := time.Now()
				err := u.join(id, r.reqTimeout)
				d := time.Since(t)
				u.c.Close()
				if err != nil {
					p.Fail(err)
					continue
				}
				lat = append(lat, d)
			}
		})
		p.AddLatency("join ", lat)
		var list struct {
			Joined map[string]struct{} `json:"joined"`
		}
		u := r.pool[0].clone()
		defer u.c.Close()
		if err := u.call(u.c, "GET", v3+"/rooms/"+url.PathEscape(id)+"/joined_members", nil, &list, r.reqTimeout); err != nil {
			p.Fail(err)
		}
		miss := int64(0)
		for _, u := range r.pool[:r.joinMembers+r.joinSamples] {
			if _, ok := list.Joined[u.id]; !ok {
				miss++
			}
		}
		p.Check("joined_but_not_listed", miss)
	})
}

func (u *user) whoami(timeout time.Duration) error {
	var r struct {
		UserID string `json:"user_id"`
	}
	return u.call(u.c, "GET", v3+"/account/whoami", nil, &r, timeout)
}
