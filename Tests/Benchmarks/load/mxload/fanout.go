package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warbler/bench/kit"
)

// receiver is one member's device, long-polling /sync on its own connection.
type receiver struct {
	u     *user
	c     *kit.Conn
	since string
	got   map[string][]arrival // by room id, in the order received
	polls int
	gaps  int // limited timelines, filled through /messages like a client does
}

type arrival struct {
	n  int64
	id string
	at time.Time
}

// No state, presence, receipts or typing: messages are what is measured.
const fanFilter = `{"presence":{"types":[]},"account_data":{"types":[]},"room":{"account_data":{"types":[]},"ephemeral":{"types":[]},"state":{"lazy_load_members":true},"timeline":{"limit":100}}}`

// fanPoll is the timeout of a receiver's long poll. With traffic polls return
// early; without, it bounds how long stopping takes.
var fanPoll = 5 * time.Second

// fan holds one delivery measure.
type fan struct {
	r         *runner
	p         *kit.Phase
	rooms     []*room
	recv      []*receiver
	stop      int32
	delivered int64 // to members other than the sender
	wg        sync.WaitGroup
}

func (r *runner) newFan(p *kit.Phase, rooms []*room) *fan {
	f := &fan{r: r, p: p, rooms: rooms}
	seen := map[*user]bool{}
	for _, rm := range rooms {
		for _, u := range rm.members {
			if !seen[u] {
				seen[u] = true
				f.recv = append(f.recv, &receiver{u: u, c: kit.NewConn(u.t), got: map[string][]arrival{}})
			}
		}
	}
	return f
}

// start makes every receiver's first sync, then leaves them all long-polling.
func (f *fan) start() {
	kit.Parallel(len(f.recv), f.r.setupC, func(i int) {
		v := f.recv[i]
		s, _, _, err := v.u.sync(v.c, "", fanFilter, 0, f.r.reqTimeout)
		if err != nil {
			fatal(fmt.Errorf("first sync: %w", err))
		}
		v.since = s.next
	})
	for _, v := range f.recv {
		f.wg.Add(1)
		go f.loop(v)
	}
	time.Sleep(500 * time.Millisecond)
}

func (f *fan) loop(v *receiver) {
	defer f.wg.Done()
	defer v.c.Close()
	for atomic.LoadInt32(&f.stop) == 0 {
		s, at, _, err := v.u.sync(v.c, v.since, fanFilter, fanPoll, f.r.reqTimeout)
		if err != nil {
			f.p.Fail(err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		v.polls++
		for _, t := range s.timelines {
			if t.isLimited {
				v.gaps++
				f.fill(v, t.room, t.prevBatch)
			}
			for _, e := range t.events {
				f.take(v, t.room, e, at)
			}
		}
		v.since = s.next
	}
}

func (f *fan) take(v *receiver, roomID string, e event, at time.Time) {
	k := e.Content.Mark
	if k == nil || k.Run != f.r.runID {
		return
	}
	v.got[roomID] = append(v.got[roomID], arrival{k.N, e.ID, at})
	if e.Sender != v.u.id {
		atomic.AddInt64(&f.delivered, 1)
	}
}

// fill fetches what a limited timeline left out: everything between the last
// event this receiver has of the room and the gap's end.
func (f *fan) fill(v *receiver, roomID, from string) {
	have := map[string]bool{}
	for _, a := range v.got[roomID] {
		have[a.id] = true
	}
	var rev []event
	for from != "" {
		pg, _, err := v.u.messages(v.c, roomID, from, 100, f.r.reqTimeout)
		if err != nil {
			f.p.Fail(err)
			return
		}
		met := len(pg.Chunk) == 0
		for _, e := range pg.Chunk {
			if have[e.ID] || e.Type == "m.room.create" || (e.Content.Mark == nil && e.Type == "m.room.member") {
				met = true
				break
			}
			rev = append(rev, e)
		}
		if met {
			break
		}
		from = pg.End
	}
	at := time.Now()
	for i := len(rev) - 1; i >= 0; i-- {
		f.take(v, roomID, rev[i], at)
	}
}

// finish waits until every acknowledged message has reached every receiver or the
// drain time is over, then stops the receivers.
func (f *fan) finish(all []*msg) {
	var want int64
	for _, m := range all {
		if m.id != "" {
			want += int64(len(m.room.members) - 1)
		}
	}
	end := time.Now().Add(f.r.drain)
	for atomic.LoadInt64(&f.delivered) < want && time.Now().Before(end) {
		time.Sleep(20 * time.Millisecond)
	}
}

func (f *fan) halt() {
	time.Sleep(300 * time.Millisecond) // late duplicates would show now
	atomic.StoreInt32(&f.stop, 1)
	f.wg.Wait()
}

// verify checks exactly-once delivery and order, and reports the latencies.
func (f *fan) verify(all []*msg) (last time.Time, lat kit.Samples) {
	p := f.p
	want := map[*room]map[int64]*msg{}
	for _, rm := range f.rooms {
		want[rm] = map[int64]*msg{}
	}
	for _, m := range all {
		want[m.room][m.n] = m
	}
	byUser := map[*user]*receiver{}
	for _, v := range f.recv {
		byUser[v.u] = v
	}
	for _, c := range []string{"lost_after_ack", "duplicated", "wrong_event_id", "real_time_order_broken", "receivers_disagree_on_order"} {
		p.Check(c, 0)
	}
	polls, gaps := 0, 0
	for _, v := range f.recv {
		polls += v.polls
		gaps += v.gaps
	}
	for _, rm := range f.rooms {
		w := want[rm]
		var first []string
		for _, u := range rm.members {
			v := byUser[u]
			var seq []event
			var order []string
			for _, a := range v.got[rm.id] {
				m := w[a.n]
				if m == nil {
					continue // warm-up
				}
				var e event
				e.ID = a.id
				e.Content.Mark = &mark{N: a.n}
				seq = append(seq, e)
				order = append(order, a.id)
				if m.sender.index != u.index {
					lat = append(lat, a.at.Sub(m.start))
					if a.at.After(last) {
						last = a.at
					}
				}
			}
			f.r.verifySequence(p, w, seq)
			if first == nil {
				first = order
			} else if strings.Join(first, "\n") != strings.Join(order, "\n") {
				p.Check("receivers_disagree_on_order", 1)
			}
		}
	}
	if polls > 0 {
		p.Metric("deliveries per sync answer", "", float64(len(lat))/float64(polls), kit.Info)
	}
	if gaps > 0 {
		p.Note("%d limited timelines were filled through /messages", gaps)
	}
	return
}

func (r *runner) fan(name string, load func(p *kit.Phase, rooms []*room) []*msg) {
	r.need(r.fanMembers)
	if n := r.fanRooms * r.fanMembers; n <= 400 {
		r.need(n) // every receiver in one room; beyond that, members share rooms
	}
	rooms := r.makeRooms("fan", r.fanRooms, r.fanMembers)
	r.measure(name, func(p *kit.Phase) {
		f := r.newFan(p, rooms)
		f.start()
		r.closedLoop(p, seats(rooms, r.fanRooms), warmup, 0)
		time.Sleep(700 * time.Millisecond)
		var all []*msg
		r.timed(p, func() {
			all = load(p, rooms)
			f.finish(all)
		})
		f.halt()
		last, lat := f.verify(all)
		acks, _ := ackLatencies(all)
		if len(lat) > 0 {
			sec := last.Sub(all[0].start).Seconds()
			p.Metric("deliveries/s", "1/s", float64(len(lat))/sec, kit.Higher)
			p.Metric("acked msgs/s", "1/s", float64(len(acks))/sec, kit.Info)
		}
		p.AddLatency("delivery ", lat)
		p.AddLatency("send ", acks)
		p.PerServerCPU("deliveries", len(lat))
	})
}

func (r *runner) phaseFanout() {
	r.fan(fmt.Sprintf("fanout, %g msgs/s offered, %d rooms of %d, all syncing", r.fanRate, r.fanRooms, r.fanMembers),
		func(p *kit.Phase, rooms []*room) []*msg {
			return r.openLoop(p, seats(rooms, r.fanRooms*r.fanMembers), r.fanRate, r.seconds)
		})
}

func (r *runner) phaseFanmax() {
	r.fan(fmt.Sprintf("fanout at full speed, %d senders, %d rooms of %d, all syncing", r.fanSenders, r.fanRooms, r.fanMembers),
		func(p *kit.Phase, rooms []*room) []*msg {
			return r.closedLoop(p, seats(rooms, r.fanSenders), r.seconds, 0)
		})
}

// phaseIdle holds many long-polling syncs, measures the server's memory, and checks that a
// message still reaches idle clients.
func (r *runner) phaseIdle() {
	const probes = 20
	r.need(r.idleConns)
	n := r.idleConns
	r.measure(fmt.Sprintf("idle: %d long-polling syncs", n), func(p *kit.Phase) {
		// The probe room: its members are among the idle clients.
		owner := r.pool[0].clone()
		id, err := owner.createRoom("probe", r.reqTimeout)
		if err != nil {
			fatal(err)
		}
		for i := 1; i <= probes && i < n; i++ {
			u := r.pool[i].clone()
			if err := u.join(id, r.reqTimeout); err != nil {
				fatal(err)
			}
			u.c.Close()
		}
		time.Sleep(2 * time.Second)
		rss0, pss0 := r.procs.Memory()

		conns := make([]*kit.Conn, n)
		since := make([]string, n)
		t0 := time.Now()
		kit.Parallel(n, r.setupC*2, func(i int) {
			u := r.pool[i]
			conns[i] = kit.NewConn(u.t)
			s, _, _, err := u.sync(conns[i], "", fanFilter, 0, r.reqTimeout)
			if err != nil {
				p.Fail(err)
				return
			}
			since[i] = s.next
		})
		p.Metric("first syncs/s", "1/s", float64(n)/time.Since(t0).Seconds(), kit.Higher)

		var answered, early int64
		var stop int32
		var wg sync.WaitGroup
		probe := r.newMsg(&room{id: id, path: sendPath(id)}, owner, time.Time{})
		var mu sync.Mutex
		var lat kit.Samples
		hits := map[int]int{}
		hold := r.idleSeconds + 20*time.Second
		for i := 0; i < n; i++ {
			wg.Add(1)
			go func(i int) {
				defer wg.Done()
				for atomic.LoadInt32(&stop) == 0 && since[i] != "" {
					t := time.Now()
					s, at, _, err := r.pool[i].sync(conns[i], since[i], fanFilter, hold, r.reqTimeout)
					if atomic.LoadInt32(&stop) != 0 {
						return // closed from our side
					}
					if err != nil {
						p.Fail(err)
						return
					}
					since[i] = s.next
					atomic.AddInt64(&answered, 1)
					hit := false
					events, _ := s.eventsIn(id)
					for _, e := range events {
						if k := e.Content.Mark; k != nil && k.Run == r.runID && k.N == probe.n {
							hit = true
							mu.Lock()
							hits[i]++
							if i != 0 {
								lat = append(lat, at.Sub(probe.start))
							}
							mu.Unlock()
						}
					}
					if !hit && time.Since(t) < hold-time.Second {
						atomic.AddInt64(&early, 1)
					}
				}
			}(i)
		}
		time.Sleep(3 * time.Second)
		atomic.StoreInt64(&early, 0)
		r.timed(p, func() { time.Sleep(r.idleSeconds) })
		idleEarly := atomic.LoadInt64(&early)
		rss1, pss1 := r.procs.Memory()

		probe.start = time.Now()
		if err := r.post(owner.c, probe); err != nil {
			p.Fail(err)
		}
		time.Sleep(2 * time.Second)
		atomic.StoreInt32(&stop, 1)
		for _, c := range conns {
			c.Interrupt()
		}
		wg.Wait()
		owner.c.Close()

		if rss1 > 0 {
			p.Metric("server RSS per connection", "B", float64(rss1-rss0)/float64(n), kit.Lower)
			p.Metric("server PSS per connection", "B", float64(pss1-pss0)/float64(n), kit.Lower)
			p.Metric("server RSS before", "MiB", float64(rss0)/(1<<20), kit.Lower)
			p.Metric("server RSS while held", "MiB", float64(rss1)/(1<<20), kit.Lower)
			p.Metric("server PSS while held", "MiB", float64(pss1)/(1<<20), kit.Lower)
			p.Metric("server CPU while idle", "cores", p.Machine.ServerCPU, kit.Lower)
		}
		p.Metric("answers without news while idle", "", float64(idleEarly), kit.Info)
		var missed, twice int64
		for i := 0; i <= probes && i < n; i++ {
			switch {
			case hits[i] == 0:
				missed++
			case hits[i] > 1:
				twice++
			}
		}
		p.Check("probe_not_delivered_in_2s", missed)
		p.Check("probe_delivered_twice", twice)
		p.AddLatency("probe delivery ", lat)
	})
}
