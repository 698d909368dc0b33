package main

// The parts of the Matrix Client-Server API v3 that the load needs.

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"warbler/bench/kit"
)

// user is one Matrix account with one device. It is bound to one target, as a
// client is bound to one gateway; with several base URLs users are distributed
// round-robin.
type user struct {
	index    int
	name     string // localpart
	id       string // @name:server
	password string
	device   string
	token    string
	t        *kit.Target
	c        *kit.Conn // for everything but sync; used by one goroutine at a time

	hidesPresence bool
	links         []kit.Multiplexer // one for each target, in the demanding profile of the day phase
}

// call makes one JSON request on the given connection.
func (u *user) call(c kit.Requester, method, path string, in, out interface{}, timeout time.Duration) error {
	var body []byte
	switch v := in.(type) {
	case nil:
		if method != "GET" {
			body = []byte("{}")
		}
	case []byte:
		body = v
	default:
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = b
	}
	st, resp, err := c.Do(method, path, u.token, body, timeout)
	if err != nil {
		return err
	}
	return kit.Decode(st, resp, out)
}

const v3 = "/_matrix/client/v3"

type authReply struct {
	UserID      string `json:"user_id"`
	AccessToken string `json:"access_token"`
	DeviceID    string `json:"device_id"`
	Session     string `json:"session"`
}

func (u *user) adopt(r *authReply) error {
	if r.UserID == "" || r.AccessToken == "" {
		return errors.New("bad_auth_reply")
	}
	u.id, u.token, u.device = r.UserID, r.AccessToken, r.DeviceID
	return nil
}

// register creates the account with m.login.dummy (or m.login.registration_token
// if a token is given), following the user-interactive auth session if the
// server asks for one.
func (u *user) register(c *kit.Conn, timeout time.Duration, regToken string) error {
	auth := map[string]string{"type": "m.login.dummy"}
	if regToken != "" {
		auth = map[string]string{"type": "m.login.registration_token", "token": regToken}
	}
	in := map[string]interface{}{"username": u.name, "password": u.password, "auth": auth}
	for try := 0; ; try++ {
		body, _ := json.Marshal(in)
		st, resp, err := c.Do("POST", v3+"/register", "", body, timeout)
		if err != nil {
			return err
		}
		var r authReply
		if st == 401 && try < 3 { // the session this stage belongs to
			if json.Unmarshal(resp, &r); r.Session != "" {
				auth["session"] = r.Session
				if try == 1 && regToken != "" { // token accepted; a dummy stage may follow
					in["auth"] = map[string]string{"type": "m.login.dummy", "session": r.Session}
				}
				continue
			}
		}
		if err := kit.Decode(st, resp, &r); err != nil {
			return err
		}
		return u.adopt(&r)
	}
}

// registerShared creates the account through Synapse's shared-secret admin API.
func (u *user) registerShared(c *kit.Conn, timeout time.Duration, secret string) error {
	const path = "/_synapse/admin/v1/register"
	var n struct {
		Nonce string `json:"nonce"`
	}
	if err := u.call(c, "GET", path, nil, &n, timeout); err != nil {
		return err
	}
	mac := hmac.New(sha1.New, []byte(secret))
	fmt.Fprintf(mac, "%s\x00%s\x00%s\x00notadmin", n.Nonce, u.name, u.password)
	var r authReply
	err := u.call(c, "POST", path, map[string]interface{}{
		"nonce": n.Nonce, "username": u.name, "password": u.password,
		"admin": false, "mac": hex.EncodeToString(mac.Sum(nil)),
	}, &r, timeout)
	if err != nil {
		return err
	}
	return u.adopt(&r)
}

// login opens a new device; the user's current token is left as it is.
func (u *user) login(c kit.Requester, timeout time.Duration) (*authReply, error) {
	in := map[string]interface{}{
		"type":       "m.login.password",
		"identifier": map[string]string{"type": "m.id.user", "user": u.name},
		"password":   u.password,
	}
	b, _ := json.Marshal(in)
	st, resp, err := c.Do("POST", v3+"/login", "", b, timeout)
	if err != nil {
		return nil, err
	}
	var r authReply
	if err := kit.Decode(st, resp, &r); err != nil {
		return nil, err
	}
	if r.UserID != u.id || r.AccessToken == "" {
		return nil, errors.New("bad_login_reply")
	}
	return &r, nil
}

func (u *user) createRoom(name string, timeout time.Duration) (string, error) {
	var r struct {
		RoomID string `json:"room_id"`
	}
	err := u.call(u.c, "POST", v3+"/createRoom", map[string]string{"preset": "public_chat", "name": name}, &r, timeout)
	if err == nil && r.RoomID == "" {
		err = errors.New("bad_create_reply")
	}
	return r.RoomID, err
}

func (u *user) join(room string, timeout time.Duration) error {
	return u.call(u.c, "POST", v3+"/rooms/"+url.PathEscape(room)+"/join", nil, nil, timeout)
}

// send puts one message and returns its event id. path is sendPath(room)+txn.
func (u *user) send(c *kit.Conn, path string, body []byte, timeout time.Duration) (string, error) {
	st, resp, err := c.Do("PUT", path, u.token, body, timeout)
	if err != nil {
		return "", err
	}
	var r struct {
		EventID string `json:"event_id"`
	}
	if err := kit.Decode(st, resp, &r); err != nil {
		return "", err
	}
	if r.EventID == "" {
		return "", errors.New("bad_send_reply")
	}
	return r.EventID, nil
}

func sendPath(room string) string {
	return v3 + "/rooms/" + url.PathEscape(room) + "/send/m.room.message/"
}

// mark identifies a message of this run inside its content.
type mark struct {
	Run string `json:"run"`
	N   int64  `json:"n"`
}

type event struct {
	ID      string `json:"event_id"`
	Type    string `json:"type"`
	Sender  string `json:"sender"`
	Content struct {
		Mark *mark `json:"org.mxload"`
	} `json:"content"`
}

type messagesReply struct {
	Chunk []event `json:"chunk"`
	End   string  `json:"end"`
}

// messages fetches one page backwards; from may be empty (start at the end).
func (u *user) messages(c *kit.Conn, room, from string, limit int, timeout time.Duration) (*messagesReply, int, error) {
	q := url.Values{"dir": {"b"}, "limit": {strconv.Itoa(limit)}}
	if from != "" {
		q.Set("from", from)
	}
	st, resp, err := c.Do("GET", v3+"/rooms/"+url.PathEscape(room)+"/messages?"+q.Encode(), u.token, nil, timeout)
	if err != nil {
		return nil, 0, err
	}
	r := &messagesReply{}
	if err := kit.Decode(st, resp, r); err != nil {
		return nil, 0, err
	}
	return r, len(resp), nil
}
