package main

// The untimed preparation of the working-day scenario.

import (
	"encoding/json"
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
	// Logins wait for password hashes and rooms wait for the disk, so the two steps overlap well.
	steps := []func(){d.createDevices, d.createRooms}
	kit.Parallel(len(steps), len(steps), func(i int) { steps[i]() })
	d.indexes = map[string]int{}
	for i, rm := range d.rooms {
		d.indexes[rm.id] = i
	}
	for i, u := range d.pool {
		d.indexes[u.id] = i
	}
	d.prepare("initial syncs", len(d.streams), func(i int) error {
		s := d.streams[i]
		return d.withConnection(s.user, func(c *kit.Conn) error {
			_, _, err := s.advance(c, 0, d.reqTimeout)
			return err
		})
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
		v := newDevice(u, d.profile.hasPhones && i%2 == 1)
		d.devices[i] = v
		if i >= d.dayUsers {
			err := d.withConnection(u, func(c *kit.Conn) error {
				reply, err := u.login(c, d.reqTimeout)
				if err != nil {
					return err
				}
				return u.adopt(reply)
			})
			if err != nil {
				return err
			}
		}
		if v.isPhone {
			return nil
		}
		var reply struct {
			ID string `json:"filter_id"`
		}
		err := d.request(u, "POST", v3+"/user/"+url.PathEscape(u.id)+"/filter", []byte(dayFilter), &reply)
		v.filter = reply.ID
		return err
	})
	d.devicesOf = make([][]*device, d.dayUsers)
	for _, v := range d.devices {
		d.devicesOf[v.index] = append(d.devicesOf[v.index], v)
		if v.isPhone {
			d.streams = append(d.streams, &stream{device: v, kind: roomListStream}, &stream{device: v, kind: encryptionStream})
		} else {
			d.streams = append(d.streams, &stream{device: v, kind: classicStream})
		}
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
		if d.profile.isEncrypted {
			settings["initial_state"] = json.RawMessage(`[{"type":"m.room.encryption","state_key":"","content":{"algorithm":"m.megolm.v1.aes-sha2"}}]`)
		}
		var reply struct {
			ID string `json:"room_id"`
		}
		err := d.request(rm.members[0], "POST", v3+"/createRoom", settings, &reply)
		rm.id, rm.path = reply.ID, sendPath(reply.ID)
		if d.profile.isEncrypted {
			rm.path = roomPath(rm) + "/send/m.room.encrypted/"
		}
		d.rooms[i] = rm
		return err
	})
	// A server handles the joins of one room one at a time, so consecutive joins go to different rooms.
	var joins []seat
	for k, open := 1, d.rooms; len(open) > 0; k++ {
		var larger []*room
		for _, rm := range open {
			if k < len(rm.members) {
				joins, larger = append(joins, seat{rm: rm, u: rm.members[k]}), append(larger, rm)
			}
		}
		open = larger
	}
	d.prepare("joins", len(joins), func(i int) error {
		return d.request(joins[i].u, "POST", roomPath(joins[i].rm)+"/join", nil, nil)
	})
}

func roomPath(rm *room) string { return v3 + "/rooms/" + url.PathEscape(rm.id) }
