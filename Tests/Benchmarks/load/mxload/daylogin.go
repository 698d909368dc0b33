package main

// New devices and new members in the demanding profile, and the phase that measures the cost of a login.

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"warbler/bench/kit"
)

const versionsPath = "/_matrix/client/versions"

// join is a user who joins a room during the day.
type join struct {
	user *user
	at   moment // when the server has confirmed the join
}

// joinedAt returns the time from which the device's user is a member. The user must be or become one.
func (d *day) joinedAt(v *device, rm *room) time.Duration {
	if j := d.joins[rm.id]; j != nil && j.user.index == v.index {
		return j.at.get()
	}
	return always
}

func (d *day) joinRoom(v *device, rm *room) error {
	if err := d.request(v.user, "POST", roomPath(rm)+"/join", nil, nil); err != nil {
		return err
	}
	d.joins[rm.id].at.set(d.now())
	v.open(rm)
	return d.loadMembers(v, rm)
}

// announcement is a change of a user's keys that all devices of the setup must download.
type announcement struct {
	text     []byte // a key or a signature that a query returns only after the change
	at       time.Duration
	arrivals map[*device]time.Duration
}

type announcements struct {
	sync.Mutex
	all []*announcement
}

func (d *day) announce(text string) {
	d.announcements.Lock()
	defer d.announcements.Unlock()
	d.announcements.all = append(d.announcements.all, &announcement{[]byte(text), d.now(), map[*device]time.Duration{}})
}

func (d *day) recordAnnouncements(v *device, response []byte) {
	d.announcements.Lock()
	defer d.announcements.Unlock()
	for _, a := range d.announcements.all {
		if _, isKnown := a.arrivals[v]; !isKnown && !v.isNew && bytes.Contains(response, a.text) {
			a.arrivals[v] = d.now()
		}
	}
}

func (d *day) missingAnnouncements() (count int64) {
	d.announcements.Lock()
	defer d.announcements.Unlock()
	for _, a := range d.announcements.all {
		count += int64(len(d.plan.devices) - len(a.arrivals))
	}
	return count
}

func (d *day) verifyAnnouncements() {
	var latencies kit.Samples
	for _, a := range d.announcements.all {
		for v, at := range a.arrivals {
			if v.online.get() <= a.at {
				latencies = append(latencies, at-a.at)
			}
		}
	}
	d.phase.Check("key_change_undelivered", d.missingAnnouncements())
	d.phase.AddLatency("key change ", latencies)
}

// logIn takes a new device from the password to its verification. The user's keys change twice: when
// the device publishes its keys, and when the user signs them. The function calls pause in between.
func (d *day) logIn(v *device, pause func()) error {
	if err := d.request(v.user, "GET", versionsPath, nil, nil); err != nil {
		return err
	}
	if err := d.createDevice(v); err != nil {
		return err
	}
	if err := d.queryKeys(v, []string{v.id}); err != nil {
		return err
	}
	identity := v.identity()
	d.announce(v.identityKey())
	if err := d.publishKeys(v, identity); err != nil {
		return err
	}
	v.published.set(d.now())
	var err error
	if v.isPhone {
		err = d.setPusher(v)
	} else {
		err = d.requests(v.user, get(v3+"/pushrules/"), get(v3+"/capabilities"))
	}
	if err != nil {
		return err
	}
	d.connect(v, d.now())
	if err := d.awaitCatchUp(v); err != nil {
		return err
	}
	pause()
	d.announce(v.sign(identity, "self_signing"))
	var signed struct{ Failures object }
	calls := []call{
		get(accountDataPath(v.user, defaultKeyType)),
		{"POST", v3 + "/keys/signatures/upload", object{v.id: object{v.device: identity}}, &signed},
		get(v3 + "/room_keys/version"),
	}
	if !v.isPhone {
		calls = append(calls, get(v3+"/room_keys/keys?version="+url.QueryEscape(d.backups[v.index])))
	}
	if err = d.requests(v.user, calls...); err == nil && len(signed.Failures) > 0 {
		err = errors.New("bad_signature_reply")
	}
	return err
}

func (d *day) awaitCatchUp(v *device) error {
	select {
	case <-v.streams[0].isCurrent:
		return nil
	case <-time.After(2 * d.reqTimeout):
		return errors.New("bad_first_sync")
	}
}

// phaseNewDevice measures the CPU time of a login, including the syncs and the key queries that it
// causes on all other devices. Those devices are online and idle.
func (r *runner) phaseNewDevice() {
	d := r.newDay()
	if !d.profile.isEncrypted || r.logins < 1 {
		fatal(errors.New("the newdevice phase needs -day-profile demanding and at least one of -logins"))
	}
	d.plan.day, d.changes = nil, &dayChanges{logins: planLogins(r.seed, r.dayUsers, r.logins, r.seconds)}
	d.setUp()
	r.measure(fmt.Sprintf("newdevice: %d logins, %d users", r.logins, r.dayUsers), func(p *kit.Phase) {
		d.phase = p
		defer d.startPushGateway().Close()
		defer d.begin(0)()
		for _, v := range d.devices {
			// The presence updates after the wave would last longer than the measurement.
			v.hidesPresence = true
		}
		for i, planned := range d.plan.devices {
			d.connect(d.devices[i], planned.connect)
		}
		time.Sleep(d.dayWave)
		for _, v := range d.established() {
			d.fail("sync", d.awaitCatchUp(v))
		}
		settle := func() {
			await(d.reqTimeout, func() bool { return d.missingAnnouncements() == 0 && d.reactions.Load() == 0 })
		}
		d.awaitDeliveries()
		settle()
		r.timed(p, func() {
			for _, v := range d.newDevices() {
				d.fail("login", d.logIn(v, settle))
				settle()
			}
		})
		d.disconnect()
		d.verifyAnnouncements()
		p.Metric("server CPU per login", "ms", 1e3*p.Machine.ServerSeconds/float64(r.logins), kit.Lower)
	})
}
