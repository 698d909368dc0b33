package main

// The arrival of typing notifications, receipts and push notifications in the working-day scenario.

import (
	"time"

	"warbler/bench/kit"
)

// membership is a user in a room, by their indexes.
type membership struct{ room, user int }

// sighting is a typing notification or a receipt in a response to a device.
type sighting struct {
	at    time.Duration // from the start of the day
	event string        // empty for typing
}

// arrivals holds the latencies of one kind of update, and the number of updates that are missing.
type arrivals struct {
	latencies kit.Samples
	missing   int64
}

func (a *arrivals) add(latency time.Duration, hasArrived bool) {
	if hasArrived {
		a.latencies = append(a.latencies, latency)
	} else {
		a.missing++
	}
}

func (a *arrivals) report(p *kit.Phase, name string) {
	if due := int64(len(a.latencies)) + a.missing; due > 0 {
		p.Metric(name+" arrived", "%", 100*float64(len(a.latencies))/float64(due), kit.Higher)
		p.AddLatency(name+" ", a.latencies)
	}
}

// arrivalsBySize separates small rooms from the others, in which a server may delay updates.
type arrivalsBySize struct{ small, other arrivals }

func (a *arrivalsBySize) of(rm *room) *arrivals {
	if len(rm.members) <= smallRoomMax {
		return &a.small
	}
	return &a.other
}

func (a *arrivalsBySize) missing() int64 { return a.small.missing + a.other.missing }

func (a *arrivalsBySize) report(p *kit.Phase, name string) {
	a.small.report(p, name+" (up to 20)")
	a.other.report(p, name+" (over 20)")
}

func (d *day) recordSignals(v *device, signals []signal, at time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range signals {
		room, isRoom := d.indexes[s.room]
		if user, isUser := d.indexes[s.user]; isRoom && isUser {
			source := membership{room, user}
			v.sightings[source] = append(v.sightings[source], sighting{at.Sub(d.start), s.event})
		}
	}
}

// tally adds the first matching sighting on each device of the other members that was due to be online.
// It omits new members, because a server need not send them receipts for earlier messages.
func (d *day) tally(into *arrivalsBySize, source membership, sent time.Duration, matches func(sighting) bool) {
	rm := d.rooms[source.room]
	for _, v := range d.devicesIn(rm) {
		if v.index == source.user || v.online.get() > sent || d.joinedAt(v, rm) != always {
			continue
		}
		// If the device already had a later receipt, the request changed nothing.
		if at, isSeen := v.firstSighting(source, matches); !isSeen || at >= sent {
			into.of(rm).add(at-sent, isSeen)
		}
	}
}

func (v *device) firstSighting(source membership, matches func(sighting) bool) (time.Duration, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range v.sightings[source] {
		if matches(s) {
			return s.at, true
		}
	}
	return 0, false
}

// typingArrivals measures the starts of typing. It omits two starts that follow each other so
// closely that a device cannot distinguish them.
func (d *day) typingArrivals() (result arrivalsBySize) {
	bySource := map[membership][]plannedMessage{}
	for _, m := range d.plan.day {
		source := membership{m.room, m.sender}
		bySource[source] = append(bySource[source], m)
	}
	areClose := func(a, b plannedMessage) bool { return b.typing-a.at < a.at-a.typing }
	for source, all := range bySource {
		for i, m := range all {
			isLast := i == len(all)-1
			if m.typing < 0 || i > 0 && areClose(all[i-1], m) || !isLast && areClose(m, all[i+1]) {
				continue
			}
			d.tally(&result, source, m.typing, func(s sighting) bool {
				return s.event == "" && s.at >= m.typing && (isLast || s.at < all[i+1].typing)
			})
		}
	}
	return result
}

// receiptArrivals measures the receipts. A receipt also covers the earlier messages of its room.
func (d *day) receiptArrivals() (result arrivalsBySize) {
	acked := map[string]time.Time{}
	for _, m := range d.today() {
		acked[m.id] = m.acked
	}
	for i, m := range d.today() {
		for _, read := range d.plan.day[i].receipts {
			if m.id != "" && read.at < d.seconds {
				source := membership{d.plan.day[i].room, read.user}
				d.tally(&result, source, read.at, func(s sighting) bool { return acked[s.event].After(m.start) })
			}
		}
	}
	return result
}

// pushArrivals measures the push notifications of all messages from other users. A server may omit
// one only if the user has read that message or a later one, or has sent a later one.
func (d *day) pushArrivals() (result arrivals) {
	readUpTo := map[membership]time.Time{}
	for i, m := range d.today() {
		planned := d.plan.day[i]
		for _, read := range append([]plannedRead{{user: planned.sender}}, planned.receipts...) {
			if reader := (membership{planned.room, read.user}); read.at < d.seconds && m.acked.After(readUpTo[reader]) {
				readUpTo[reader] = m.acked
			}
		}
	}
	for i, m := range d.today() {
		for _, v := range d.recipients(m) {
			if v.isPhone && v.index != d.plan.day[i].sender {
				v.mu.Lock()
				at, isPushed := v.pushes[m.id]
				v.mu.Unlock()
				if isPushed || !readUpTo[membership{d.plan.day[i].room, v.index}].After(m.start) {
					result.add(at.Sub(m.start), isPushed)
				}
			}
		}
	}
	return result
}

// awaitSignals waits for the remaining receipts and push notifications. A server may delay a
// receipt until the long poll times out.
func (d *day) awaitSignals() {
	for end := time.Now().Add(longPoll + d.drain); time.Now().Before(end); time.Sleep(time.Second) {
		if receipts := d.receiptArrivals(); receipts.missing()+d.pushArrivals().missing == 0 {
			return
		}
	}
}

func (d *day) verifySignals() {
	p := d.phase
	typing, receipts, pushes := d.typingArrivals(), d.receiptArrivals(), d.pushArrivals()
	typing.report(p, "typing")
	receipts.report(p, "receipt")
	pushes.report(p, "push")
	p.Check("receipt_undelivered", receipts.missing())
	if d.profile.hasPhones {
		p.Metric("push notifications", "", float64(len(pushes.latencies)), kit.Info)
		p.Check("push_undelivered", pushes.missing)
	}
	// Typing is a state, and its end replaces a start that the server has not delivered yet.
	p.Check("typing_never_delivered", 0)
	if len(typing.small.latencies) == 0 {
		p.Check("typing_never_delivered", typing.small.missing)
	}
}
