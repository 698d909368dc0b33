package main

// The phones of the demanding profile: their sliding sync requests and their push notifications.

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"
)

// The state that Element X requests. Each list lacks its closing bracket.
const (
	listState = `"required_state":[["m.room.name",""],["m.room.encryption",""],["m.room.member","$LAZY"],` +
		`["m.room.member","$ME"],["m.room.topic",""],["m.room.avatar",""],["m.room.canonical_alias",""],` +
		`["m.room.power_levels",""],["org.matrix.msc3401.call.member","*"],["m.room.join_rules",""],` +
		`["m.room.tombstone",""],["m.room.create",""],["m.room.history_visibility",""],` +
		`["io.element.functional_members",""],["m.space.parent","*"],["m.space.child","*"],` +
		`["org.matrix.msc3672.beacon_info","*"]`
	notificationState = `"required_state":[["m.room.encryption",""],["m.room.member","$LAZY"],["m.room.member","$ME"],` +
		`["m.room.canonical_alias",""],["m.room.name",""],["m.room.avatar",""],["m.room.power_levels",""],` +
		`["m.room.join_rules",""],["org.matrix.msc3401.call.member","*"],["m.room.create",""],` +
		`["io.element.functional_members",""]`
	firstScreenRooms = 20
)

// roomListRequest returns the request of Element X's room list, with a subscription to the open room.
func (s *stream) roomListRequest() []byte {
	count, subscription := s.roomCount, ""
	if s.isFirstScreen {
		count = firstScreenRooms
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openRoom != nil {
		subscription = `"room_subscriptions":{"` + s.openRoom.id + `":{` + listState + `,["m.room.pinned_events",""]],"timeline_limit":20}},`
	}
	return []byte(`{"conn_id":"room-list","lists":{"all_rooms":{"ranges":[[0,` + strconv.Itoa(count-1) + `]],` + listState +
		`],"timeline_limit":1,"filters":{}}},` + subscription +
		`"extensions":{"account_data":{"enabled":true},"receipts":{"enabled":true,"rooms":["*"]},"typing":{"enabled":true}}}`)
}

// open shows a room. A phone then replaces its subscription, and abandons the waiting request.
func (v *device) open(rm *room) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.isPhone && v.openRoom != rm {
		v.openRoom = rm
		v.streams[0].restartPoll()
	}
}

// fetchNotification makes the request with which Element X loads the event of a push notification.
func (d *day) fetchNotification(v *device, roomID string) error {
	body := `{"conn_id":"notifications","lists":{"invites":{"ranges":[[0,16]],` + notificationState +
		`],"timeline_limit":8,"filters":{"is_invite":true}}},"room_subscriptions":{"` + roomID + `":{` + notificationState +
		`],"timeline_limit":16}},"extensions":{"account_data":{"enabled":true}}}`
	return d.request(v.user, "POST", slidingSyncPath+"timeout=1000", []byte(body), nil)
}

// encryptionRequest returns the request of Element X's second connection.
func encryptionRequest(since string) []byte {
	if since != "" {
		since = `,"since":` + strconv.Quote(since)
	}
	return []byte(`{"conn_id":"encryption","extensions":{"to_device":{"enabled":true` + since + `},"e2ee":{"enabled":true}}}`)
}

// startPushGateway serves a push gateway and registers a pusher for each phone.
// The push key is the index of the device.
func (d *day) startPushGateway() *http.Server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fatal(err)
	}
	gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		d.fail("push", d.recordPush(q))
		fmt.Fprint(w, `{"rejected":[]}`)
	})}
	go gateway.Serve(listener)
	d.gatewayURL = fmt.Sprintf("http://%s/_matrix/push/v1/notify", listener.Addr())
	var phones []*device
	for _, v := range d.established() {
		if v.isPhone {
			phones = append(phones, v)
		}
	}
	d.prepare("pushers", len(phones), func(i int) error { return d.setPusher(phones[i]) })
	return gateway
}

func (d *day) setPusher(v *device) error {
	return d.request(v.user, "POST", v3+"/pushers/set", object{
		"kind": "http", "app_id": "org.mxload", "app_display_name": "mxload", "device_display_name": "Phone",
		"lang": "en", "pushkey": strconv.Itoa(v.number), "data": object{"url": d.gatewayURL, "format": "event_id_only"},
	}, nil)
}

func (d *day) recordPush(q *http.Request) error {
	var body struct {
		Notification struct {
			Event   string `json:"event_id"`
			Room    string `json:"room_id"`
			Devices []struct {
				Index uint `json:"pushkey,string"`
			}
		}
	}
	if err := json.NewDecoder(q.Body).Decode(&body); err != nil {
		return err
	}
	for _, target := range body.Notification.Devices {
		if target.Index >= uint(len(d.devices)) {
			return errors.New("bad_push_key")
		}
		v := d.devices[target.Index]
		v.mu.Lock()
		// A notification without an event only updates the badge.
		if id := body.Notification.Event; id != "" && v.pushes[id].IsZero() {
			v.pushes[id] = time.Now()
			d.react("notification", func() error { return d.fetchNotification(v, body.Notification.Room) })
		}
		v.mu.Unlock()
	}
	return nil
}
