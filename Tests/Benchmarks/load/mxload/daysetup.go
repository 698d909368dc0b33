package main

// The untimed preparation of the working-day scenario.

import (
	"fmt"
	"net/url"
	"time"

	"warbler/bench/kit"
)

// dayFilter is the filter of a typical client. It excludes nothing.
const dayFilter = `{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":20}}}`

// prepare runs one step of the setup on n items, and exits if any of them fails.
func (d *day) prepare(name string, n int, step func(i int) error) {
	began := time.Now()
	kit.Parallel(n, d.setupC, func(i int) {
		if err := step(i); err != nil {
			fatal(fmt.Errorf("%s: %w", name, err))
		}
	})
	fmt.Printf("setup: %d %s in %.1f s\n", n, name, time.Since(began).Seconds())
}

// setUp creates the users, devices and rooms. Afterwards every device has a sync token from the
// previous evening, and the messages of the night are waiting for it.
func (d *day) setUp() {
	d.need(d.dayUsers)
	d.createDevices()
	d.createRooms()
	d.prepare("initial syncs", len(d.devices), func(i int) error {
		v := d.devices[i]
		var reply struct {
			NextBatch string `json:"next_batch"`
		}
		err := d.request(v.user, "GET", v3+"/sync?timeout=0&filter="+url.QueryEscape(v.filter), nil, &reply)
		v.since = reply.NextBatch
		return err
	})
	for _, planned := range d.plan.night {
		d.messages = append(d.messages, d.newMsg(d.rooms[planned.room], d.pool[planned.sender], time.Time{}))
	}
	d.prepare("night messages", len(d.messages), func(i int) error {
		d.messages[i].start = time.Now()
		return d.send(d.messages[i])
	})
}

func (d *day) createDevices() {
	d.devices = make([]*device, len(d.plan.devices))
	d.prepare("devices", len(d.devices), func(i int) error {
		u := d.pool[d.plan.devices[i].user].clone()
		defer u.c.Close()
		if i >= d.dayUsers {
			reply, err := u.login(u.c, d.reqTimeout)
			if err != nil {
				return err
			}
			u.token, u.device = reply.AccessToken, reply.DeviceID
		}
		var reply struct {
			ID string `json:"filter_id"`
		}
		err := d.request(u, "POST", v3+"/user/"+url.PathEscape(u.id)+"/filter", []byte(dayFilter), &reply)
		d.devices[i] = &device{user: u, filter: reply.ID, received: map[int64]time.Time{}, keys: map[int64]bool{}}
		return err
	})
	d.devicesOf = make([][]*device, d.dayUsers)
	for _, v := range d.devices {
		d.devicesOf[v.index] = append(d.devicesOf[v.index], v)
	}
}

func (d *day) createRooms() {
	d.rooms = make([]*room, len(d.plan.rooms))
	d.prepare("rooms", len(d.rooms), func(i int) error {
		rm := &room{}
		for _, u := range d.plan.rooms[i] {
			rm.members = append(rm.members, d.pool[u])
		}
		settings := map[string]interface{}{"preset": "public_chat", "name": fmt.Sprint("Room ", i)}
		if len(rm.members) == 2 {
			settings = map[string]interface{}{"preset": "trusted_private_chat", "is_direct": true, "invite": []string{rm.members[1].id}}
		}
		var reply struct {
			ID string `json:"room_id"`
		}
		err := d.request(rm.members[0], "POST", v3+"/createRoom", settings, &reply)
		rm.id, rm.path = reply.ID, sendPath(reply.ID)
		d.rooms[i] = rm
		return err
	})
	// A server handles the joins of one room one at a time, so consecutive joins go to different rooms.
	var joins []seat
	for k, before := 1, -1; len(joins) > before; k++ {
		before = len(joins)
		for _, rm := range d.rooms {
			if k < len(rm.members) {
				joins = append(joins, seat{rm: rm, u: rm.members[k]})
			}
		}
	}
	d.prepare("joins", len(joins), func(i int) error {
		return d.request(joins[i].u, "POST", roomPath(joins[i].rm)+"/join", nil, nil)
	})
}

func roomPath(rm *room) string { return v3 + "/rooms/" + url.PathEscape(rm.id) }
