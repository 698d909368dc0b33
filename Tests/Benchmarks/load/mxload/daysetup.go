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

// The filters of Element Web, which the demanding profile uses.
const (
	webFilter        = `{"room":{"timeline":{"unread_thread_notifications":true},"state":{"lazy_load_members":true}}}`
	webInitialFilter = `{"room":{"timeline":{"unread_thread_notifications":true,"limit":20},"state":{"lazy_load_members":true}}}`
)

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

// setUp creates the setup, or restores a saved one.
func (d *day) setUp() {
	if d.daySetup == "" {
		d.create()
	} else if err := d.restore(); err != nil {
		fatal(err)
	}
	d.indexes = map[string]int{}
	for i, rm := range d.rooms {
		d.indexes[rm.id] = i
	}
	for i, u := range d.pool {
		d.indexes[u.id] = i
	}
	for _, planned := range d.changes.joins {
		j := &join{user: d.pool[planned.user]}
		j.at.set(never)
		d.joins[d.rooms[planned.room].id] = j
		for _, v := range d.devicesOf[planned.user] {
			v.roomCount++
		}
	}
}

// layOut builds the devices, the rooms and the messages of the night from the plan and the users.
func (d *day) layOut() {
	d.devicesOf, d.backups = make([][]*device, d.dayUsers), make([]string, d.dayUsers)
	for i, planned := range append(append([]plannedDevice{}, d.plan.devices...), d.changes.logins...) {
		v := newDevice(d.pool[planned.user].clone(), d.profile.hasPhones && i%2 == 1)
		v.number, v.isNew = i, i >= len(d.plan.devices)
		v.startsCold = d.changes.hasColdStarts && !v.isNew && i%(2*coldStartEvery) == 1
		if v.isNew {
			v.token = ""
			v.published.set(never)
			v.listening.set(never)
		}
		if v.online.set(never); !v.isNew && !v.startsCold {
			v.online.set(planned.connect)
		}
		for node := 0; node < len(d.targets) && d.profile.isEncrypted; node++ {
			v.links = append(v.links, kit.NewMultiplexer(d.targets[node]))
		}
		d.devices, d.devicesOf[v.index] = append(d.devices, v), append(d.devicesOf[v.index], v)
	}
	for _, members := range d.plan.rooms {
		rm := &room{}
		for _, u := range members {
			rm.members = append(rm.members, d.pool[u])
			for _, v := range d.devicesOf[u] {
				v.roomCount++
			}
		}
		d.rooms = append(d.rooms, rm)
	}
	for _, planned := range d.plan.night {
		d.messages = append(d.messages, d.newMsg(d.rooms[planned.room], d.devices[planned.sender].user, time.Time{}))
	}
}

// established returns the devices of the setup. They begin with the first device of each user.
func (d *day) established() []*device { return d.devices[:len(d.plan.devices)] }

// newDevices returns the devices that log in during the day.
func (d *day) newDevices() []*device { return d.devices[len(d.plan.devices):] }

// create creates the users, devices and rooms. Afterwards every device has a sync token from the
// previous evening, and the messages of the night are waiting for it.
func (d *day) create() {
	d.need(d.dayUsers)
	d.layOut()
	// Logins wait for password hashes and rooms wait for the disk, so the two steps overlap well.
	steps := []func(){d.createDevices, d.createRooms}
	if d.profile.isEncrypted {
		// Keys come first, because a server announces them in all rooms of the user.
		kit.Parallel(len(steps), 1, func(i int) { steps[i]() })
	} else {
		kit.Parallel(len(steps), len(steps), func(i int) { steps[i]() })
	}
	d.prepare("initial syncs", len(d.established()), func(i int) (err error) {
		for _, s := range d.devices[i].streams {
			if err == nil {
				err = d.withConnection(s.user, func(c kit.Requester) error {
					_, _, err := s.advance(c, 0, d.reqTimeout)
					return err
				})
			}
		}
		return err
	})
	d.prepare("night messages", len(d.messages), func(i int) error {
		m := d.messages[i]
		if d.plan.night[i].sharesKey {
			if err := d.shareKey(m, d.keyRecipients(m, true)); err != nil {
				return err
			}
		}
		m.start = time.Now()
		return d.send(m)
	})
}

func (d *day) createDevices() {
	d.prepare("devices", len(d.established()), func(i int) error {
		v := d.devices[i]
		if err := d.createDevice(v); err != nil || !d.profile.isEncrypted {
			return err
		}
		identity := v.identity()
		v.sign(identity, "self_signing")
		if err := d.publishKeys(v, identity); err != nil || i >= d.dayUsers {
			return err
		}
		return d.enableRecovery(v)
	})
}

// createDevice logs in, unless the device is the one from the registration, and stores its filter.
func (d *day) createDevice(v *device) error {
	if v.number >= d.dayUsers {
		err := d.withConnection(v.user, func(c kit.Requester) error {
			reply, err := v.login(c, d.reqTimeout)
			if err == nil {
				v.token, v.device = reply.AccessToken, reply.DeviceID
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if v.isPhone {
		return nil
	}
	filter := dayFilter
	if d.profile.isEncrypted {
		filter = webFilter
	}
	var reply struct {
		ID string `json:"filter_id"`
	}
	err := d.request(v.user, "POST", v3+"/user/"+url.PathEscape(v.id)+"/filter", []byte(filter), &reply)
	v.filter = reply.ID
	return err
}

func (d *day) identify(rm *room, id string) {
	if rm.id, rm.path = id, sendPath(id); d.profile.isEncrypted {
		rm.path = roomPath(rm) + "/send/m.room.encrypted/"
	}
}

func (d *day) createRooms() {
	d.prepare("rooms", len(d.rooms), func(i int) error {
		rm := d.rooms[i]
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
		d.identify(rm, reply.ID)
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
