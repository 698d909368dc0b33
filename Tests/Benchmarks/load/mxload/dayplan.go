package main

// The plan of the working-day scenario: who shares which rooms, and who does what at which time.
// The plan depends only on its parameters, so every server receives the same load.

import (
	"math"
	"math/rand"
	"sort"
	"time"
)

// roomClass is a range of room sizes.
type roomClass struct {
	min, max int
	perUser  int // the number of such rooms in which each user is a member
	percent  int // the share of all messages
}

// dayProfile describes the rooms and the clients of an organisation.
type dayProfile struct {
	classes     []roomClass
	hasHall     bool // one further room contains all users
	isEncrypted bool
	hasPhones   bool // every second device uses sliding sync and has a pusher
}

var dayProfiles = map[string]*dayProfile{
	"basic": {classes: []roomClass{{2, 2, 3, 50}, {5, 20, 3, 35}, {21, 100, 1, 12}, {101, 500, 1, 3}}},
	"demanding": {
		classes: []roomClass{{2, 2, 20, 50}, {5, 20, 55, 35}, {21, 100, 20, 12}, {101, 500, 4, 3}},
		hasHall: true, isEncrypted: true, hasPhones: true,
	},
}

const (
	smallRoomMax      = 20
	largeRoomMin      = 101
	hallMessageEvery  = 500
	secondDeviceEvery = 3  // every third user has two devices
	readersMax        = 3  // the number of recipients who send a receipt for a message
	keyShareEvery     = 10 // in the basic profile, every tenth message on average has a room key
)

// The assumptions of the demanding profile. Rates are per message, so that -day-interval scales them.
const (
	messagesPerDay  = 96 // of one user: eight hours, at the usual interval of five minutes
	messagesPerWeek = 5 * messagesPerDay
	loginEvery      = 4 * messagesPerWeek
	joinEvery       = messagesPerWeek
	coldStartEvery  = 100 // in the wave, every 100th phone starts its app instead of resuming it
	claimEvery      = 10  // every tenth pair of devices has no Olm session yet
)

// newSessionShare returns the share of messages that start a Megolm session, in a room that receives
// the given share of a user's messages. A session ends after a week or 100 messages.
func newSessionShare(roomShare float64) float64 {
	return 1 / math.Min(100, 1+roomShare*messagesPerWeek)
}

// dayPlan refers to users and rooms by index. All times are offsets from the start of the day.
type dayPlan struct {
	rooms   [][]int // the members of each room; the hall is the last
	devices []plannedDevice
	night   []plannedMessage // sent before the day, while all devices are offline
	day     []plannedMessage // ordered by time
}

type plannedDevice struct {
	user    int
	connect time.Duration
}

type plannedMessage struct {
	room, sender int
	typing, at   time.Duration
	sharesKey    bool          // in the demanding profile: starts a Megolm session
	receipts     []plannedRead // the first reader also loads the history of the room
}

type plannedRead struct {
	user int
	at   time.Duration
}

// planDay plans a day of the given length in which each user sends one message per interval on
// average. The devices connect at random times during the wave, with which the day begins.
// From the middle of the day, the rate of messages is multiplied by surge for a tenth of the day.
// In the demanding profile, the rooms and the night do not depend on the seed, so all seeds can share a setup.
func planDay(profile *dayProfile, seed int64, users, surge int, interval, wave, length time.Duration) *dayPlan {
	roomClasses := profile.classes
	random := rand.New(rand.NewSource(seed))
	if profile.isEncrypted {
		random.Seed(0)
	}
	within := func(d time.Duration) time.Duration { return time.Duration(random.Float64() * float64(d)) }
	plan := &dayPlan{}

	roomsOf := make([][][]int, len(roomClasses)) // by class and user
	for c, class := range roomClasses {
		roomsOf[c] = make([][]int, users)
		for round := 0; round < class.perUser; round++ {
			for rest := random.Perm(users); len(rest) > 0; {
				size := class.min + random.Intn(class.max-class.min+1)
				if len(rest)-size < class.min {
					// The remainder would be too small for a room of its own.
					if size = len(rest); size > class.max && size >= 2*class.min {
						size /= 2
					}
				}
				for _, u := range rest[:size] {
					roomsOf[c][u] = append(roomsOf[c][u], len(plan.rooms))
				}
				plan.rooms, rest = append(plan.rooms, rest[:size]), rest[size:]
			}
		}
	}
	for u := 0; u < users; u++ {
		plan.devices = append(plan.devices, plannedDevice{u, within(wave)})
	}
	for u := 0; u < users; u += secondDeviceEvery {
		plan.devices = append(plan.devices, plannedDevice{u, within(wave)})
	}

	var hall []int
	for u := 0; u < users && profile.hasHall; u++ {
		hall = append(hall, u)
	}
	if hall != nil {
		plan.rooms = append(plan.rooms, hall)
	}

	// New sessions are evenly spaced in each class, because a few of them in large rooms dominate the cost.
	sessionsDue := make([]float64, len(roomClasses)+1)
	startsSession := func(class int, roomShare float64) bool {
		whole, rest := math.Modf(sessionsDue[class] + newSessionShare(roomShare))
		sessionsDue[class] = rest
		return profile.isEncrypted && whole > 0
	}
	message := func(i int) plannedMessage {
		if hall != nil && i%hallMessageEvery == 0 {
			isNew := startsSession(len(roomClasses), 1.0/hallMessageEvery)
			return plannedMessage{sender: hall[random.Intn(len(hall))], room: len(plan.rooms) - 1, sharesKey: isNew}
		}
		c := 0
		for draw := random.Intn(100); draw >= roomClasses[c].percent; c++ {
			draw -= roomClasses[c].percent
		}
		sender, class := random.Intn(users), roomClasses[c]
		isNew := startsSession(c, float64(class.percent)/100/float64(class.perUser))
		return plannedMessage{sender: sender, room: roomsOf[c][sender][random.Intn(class.perUser)], sharesKey: isNew}
	}
	for i := 0; i < users; i++ {
		plan.night = append(plan.night, message(i))
	}
	if profile.isEncrypted {
		random.Seed(seed)
		for i := range plan.devices {
			plan.devices[i].connect = within(wave)
		}
		for c := range sessionsDue {
			sessionsDue[c] = random.Float64()
		}
	}
	// With an interval of five minutes, a user types for 3 seconds and reads within 20 seconds.
	typingTime, readingTime := interval/100, interval/15
	usual := int(float64(users) * float64(length) / float64(interval))
	for i := 0; i < usual+usual*(surge-1)/10; i++ {
		m := message(i)
		if m.at = within(length); i >= usual {
			m.at = length/2 + m.at/10
		}
		m.typing = m.at - typingTime
		if !profile.isEncrypted {
			m.sharesKey = random.Intn(keyShareEvery) == 0
		}
		members := plan.rooms[m.room]
		for _, k := range random.Perm(len(members)) {
			if members[k] != m.sender && len(m.receipts) < readersMax {
				m.receipts = append(m.receipts, plannedRead{members[k], m.at + within(readingTime)})
			}
		}
		plan.day = append(plan.day, m)
	}
	sort.SliceStable(plan.day, func(a, b int) bool { return plan.day[a].at < plan.day[b].at })
	return plan
}

// dayChanges holds the new devices and the new members of the demanding profile.
type dayChanges struct {
	logins        []plannedDevice
	joins         []plannedJoin
	hasColdStarts bool
}

type plannedJoin struct {
	room, user int
	at         time.Duration
}

// planLogins plans logins in the first three quarters of the day, so that their effects fall within the day.
func planLogins(seed int64, users, count int, length time.Duration) (logins []plannedDevice) {
	random := rand.New(rand.NewSource(seed << 8))
	for len(logins) < count {
		logins = append(logins, plannedDevice{random.Intn(users), time.Duration(random.Int63n(int64(length * 3 / 4)))})
	}
	return logins
}

// planChanges rounds the numbers of logins and joins up, so that every day has both.
func planChanges(plan *dayPlan, seed int64, users int, length time.Duration) *dayChanges {
	count := func(every int) int { return (len(plan.day) + every - 1) / every }
	changes := &dayChanges{logins: planLogins(seed, users, count(loginEvery), length), hasColdStarts: true}
	random := rand.New(rand.NewSource(seed<<8 + 1))
	isTaken := map[int]bool{}
	for i := count(joinEvery); i > 0; i-- {
		j := plannedJoin{room: -1, user: random.Intn(users), at: time.Duration(random.Int63n(int64(length * 3 / 4)))}
		// The chance of a room is proportional to its size. No join turns a small room into a large one.
		seats := 0
		for room, members := range plan.rooms {
			if size := len(members); size >= 5 && size != smallRoomMax && !isTaken[room] && !isMember(members, j.user) {
				if seats += size; random.Intn(seats) < size {
					j.room = room
				}
			}
		}
		if j.room >= 0 {
			changes.joins, isTaken[j.room] = append(changes.joins, j), true
		}
	}
	return changes
}

func isMember(members []int, user int) bool {
	for _, member := range members {
		if member == user {
			return true
		}
	}
	return false
}
