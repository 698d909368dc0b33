package kit

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
)

var errMalformed = errors.New("bad_json")

// Scanner is a validating JSON reader that makes one pass and allocates only the strings that the
// caller asks for. encoding/json would take a large share of the cores from the server under test.
//
// After an error, all methods return zero values. A null counts as an empty value of any type.
type Scanner struct {
	rest        []byte
	isMalformed bool
}

// NewScanner returns a scanner at the start of a document.
func NewScanner(document []byte) *Scanner { return &Scanner{rest: document} }

// Finish returns an error unless the document was well-formed, had the expected types and has ended.
func (s *Scanner) Finish() error {
	if s.peek(); s.isMalformed || len(s.rest) > 0 {
		return errMalformed
	}
	return nil
}

// Object calls member with each key. It skips the values that member does not read.
func (s *Scanner) Object(member func(key []byte)) {
	s.sequence('{', '}', func() {
		key := s.quoted()
		s.expect(':')
		before := len(s.rest)
		if member(key); len(s.rest) == before {
			s.Skip()
		}
	})
}

// Member reads an object, and calls read at the value of one key.
func (s *Scanner) Member(name string, read func()) {
	s.Object(func(key []byte) {
		if string(key) == name {
			read()
		}
	})
}

// Array calls element, which must read one value, for each element.
func (s *Scanner) Array(element func()) { s.sequence('[', ']', element) }

// Text reads a string.
func (s *Scanner) Text() string {
	if s.literal("null") {
		return ""
	}
	return string(s.quoted())
}

// Bool reads a Boolean.
func (s *Scanner) Bool() bool {
	value := s.literal("true")
	if !value && !s.literal("false") && !s.literal("null") {
		s.fail()
	}
	return value
}

// Int reads an integer.
func (s *Scanner) Int() int64 {
	if s.literal("null") {
		return 0
	}
	value, err := strconv.ParseInt(string(s.number()), 10, 64)
	if err != nil {
		s.fail()
	}
	return value
}

// Skip validates and discards a value.
func (s *Scanner) Skip() {
	switch s.peek() {
	case '{':
		s.Object(func([]byte) {})
	case '[':
		s.Array(s.Skip)
	case '"':
		s.quoted()
	case 't', 'f', 'n':
		s.Bool()
	default:
		s.number()
	}
}

func (s *Scanner) fail() { s.rest, s.isMalformed = nil, true }

// peek skips white space and returns the next byte, or 0 at the end.
func (s *Scanner) peek() byte {
	for ; len(s.rest) > 0; s.rest = s.rest[1:] {
		if c := s.rest[0]; c > ' ' || c != ' ' && c != '\n' && c != '\r' && c != '\t' {
			return c
		}
	}
	return 0
}

func (s *Scanner) accept(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *Scanner) expect(c byte) {
	if !s.accept(c) {
		s.fail()
	}
}

func (s *Scanner) literal(word string) bool {
	if s.peek() != word[0] || !bytes.HasPrefix(s.rest, []byte(word)) {
		return false
	}
	s.rest = s.rest[len(word):]
	return true
}

func (s *Scanner) sequence(opening, closing byte, item func()) {
	if s.literal("null") {
		return
	}
	if s.expect(opening); s.accept(closing) {
		return
	}
	for item(); s.accept(','); {
		item()
	}
	s.expect(closing)
}

// quoted reads a string. The result is part of the document unless the string has escapes.
func (s *Scanner) quoted() []byte {
	if s.peek() != '"' {
		s.fail()
	}
	rest, isPlain := s.rest, true
	for i := 1; i < len(rest); i++ {
		switch c := rest[i]; {
		case c == '\\' || c < ' ':
			isPlain = false
			i++
		case c == '"':
			if s.rest = rest[i+1:]; isPlain {
				return rest[1:i]
			}
			var text string
			if json.Unmarshal(rest[:i+1], &text) != nil {
				s.fail()
			}
			return []byte(text)
		}
	}
	s.fail()
	return nil
}

func (s *Scanner) number() []byte {
	length, isPlain := 0, true
	for _, c := range s.rest {
		if c == '-' || c == '+' || c == '.' || c == 'e' || c == 'E' {
			isPlain = false
		} else if c < '0' || c > '9' {
			break
		}
		length++
	}
	text := s.rest[:length]
	s.rest = s.rest[length:]
	if length == 0 || (!isPlain || length > 1 && text[0] == '0') && !json.Valid(text) {
		s.fail()
	}
	return text
}
