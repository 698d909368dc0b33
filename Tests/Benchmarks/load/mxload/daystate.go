package main

// The file in which the daysetup phase saves the clients' state. Together with a copy of the
// server's data, it replaces the setup of later runs.

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"time"
)

type savedSetup struct {
	Checksum uint32 // of the part of the plan that the setup has performed
	Run      string
	Devices  []savedDevice
	Backups  []string
	Rooms    []string
	Night    []savedMessage
}

type savedDevice struct {
	Filter    string
	Login     authReply
	Positions [][2]string // since and toDeviceSince of each stream
}

type savedMessage struct {
	Number int64
	ID     string
}

func (d *day) setupChecksum() uint32 {
	return crc32.ChecksumIEEE([]byte(fmt.Sprint(d.dayProfile, len(d.plan.devices), d.plan.rooms, d.plan.night)))
}

func (r *runner) phaseDaySetup() {
	d := r.newDay()
	d.create()
	saved := savedSetup{Checksum: d.setupChecksum(), Run: d.runID, Backups: d.backups}
	for _, v := range d.established() {
		entry := savedDevice{Filter: v.filter, Login: authReply{UserID: v.id, AccessToken: v.token, DeviceID: v.device}}
		for _, s := range v.streams {
			entry.Positions = append(entry.Positions, [2]string{s.since, s.toDeviceSince})
		}
		saved.Devices = append(saved.Devices, entry)
	}
	for _, rm := range d.rooms {
		saved.Rooms = append(saved.Rooms, rm.id)
	}
	for _, m := range d.messages {
		saved.Night = append(saved.Night, savedMessage{m.n, m.id})
	}
	content, _ := json.Marshal(saved)
	if err := os.WriteFile(d.daySetup, content, 0o600); err != nil {
		fatal(err)
	}
}

// restore has the result of create, without any request.
func (d *day) restore() error {
	var saved savedSetup
	content, err := os.ReadFile(d.daySetup)
	if err == nil {
		err = json.Unmarshal(content, &saved)
	}
	if err != nil {
		return err
	}
	if saved.Checksum != d.setupChecksum() {
		return fmt.Errorf("%s belongs to other users or rooms: delete it and repeat the setup", d.daySetup)
	}
	d.runID, d.pool = saved.Run, nil
	for i, entry := range saved.Devices[:d.dayUsers] {
		d.pool = append(d.pool, d.newUser(i))
		d.pool[i].adopt(&entry.Login)
	}
	d.layOut()
	d.backups = saved.Backups
	for i, entry := range saved.Devices {
		v := d.devices[i]
		v.filter = entry.Filter
		v.adopt(&entry.Login)
		for k, position := range entry.Positions {
			v.streams[k].since, v.streams[k].toDeviceSince = position[0], position[1]
		}
	}
	for i, id := range saved.Rooms {
		d.identify(d.rooms[i], id)
	}
	for i, entry := range saved.Night {
		m := d.messages[i]
		m.n, m.id, m.acked, d.nextMsg = entry.Number, entry.ID, time.Now(), entry.Number
		if d.plan.night[i].sharesKey {
			d.keyRecipients(m, true)
		}
	}
	return nil
}
