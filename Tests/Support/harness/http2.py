"""An HTTP/2 client that sends one request at a time, and raw frames for hostile clients. Nothing is validated."""

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from hpack import Encoder
from hyperframe.frame import DataFrame, HeadersFrame, SettingsFrame

#: The bytes that open a connection.
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + SettingsFrame(0).serialize()
_FRAME_BYTES = 16_384


def fields(method, path, lines=()):
    """Returns the fields of a request. `lines` are HTTP/1 header lines, in which each character is one byte."""
    pairs = [(":method", method), (":path", path), (":scheme", "https"), (":authority", "localhost")]
    pairs += [(name.lower(), value.strip(" \t")) for name, _, value in (line.partition(":") for line in lines)]
    return [(name.encode("latin-1"), value.encode("latin-1", "replace")) for name, value in pairs]


def header_frames(pairs, ends_stream):
    """Returns the head of the first stream as a frame."""
    flags = ["END_HEADERS", "END_STREAM"] if ends_stream else ["END_HEADERS"]
    return HeadersFrame(1, _PlainEncoder().encode(pairs), flags=flags).serialize()


def data_frame(data):
    return DataFrame(1, data).serialize()


class _PlainEncoder(Encoder):
    """An encoder without Huffman coding, which takes quadratic time in the hpack package."""

    def encode(self, headers):
        return super().encode(headers, huffman=False)


class Session:
    """The HTTP/2 state of one socket. Its methods raise ConnectionError if the server ends a request."""

    def __init__(self, socket):
        self.socket = socket
        self.state = H2Connection(H2Configuration(validate_outbound_headers=False, normalize_outbound_headers=False))
        self.state.encoder = _PlainEncoder()
        self.state.initiate_connection()
        self.state.increment_flow_control_window(1 << 24)
        # The server's limits apply only after the client has acknowledged them.
        while not any(isinstance(event, events.SettingsAcknowledged) for event in self._receive()):
            pass

    def _receive(self):
        self.socket.sendall(self.state.data_to_send())
        if not (data := self.socket.recv(65536)):
            raise ConnectionError("the connection was closed")
        return self.state.receive_data(data)

    def request(self, pairs, body=None, reads_body=True):
        """Returns the fields and the body of the response."""
        state, unsent, head, parts = self.state, memoryview(body or b""), [], []
        stream = state.get_next_available_stream_id()
        state.send_headers(stream, pairs, end_stream=not unsent)
        state.increment_flow_control_window(1 << 24, stream)
        while True:
            while unsent and not head and (count := min(state.local_flow_control_window(stream), _FRAME_BYTES)):
                state.send_data(stream, bytes(unsent[:count]), end_stream=count >= len(unsent))
                unsent = unsent[count:]
            for event in self._receive():
                if getattr(event, "stream_id", stream) != stream:
                    continue
                match event:
                    case events.ResponseReceived():
                        head = [(name.decode(), value.decode("latin-1")) for name, value in event.headers]
                        if not reads_body:
                            return head, b""
                    case events.DataReceived():
                        parts.append(event.data)
                        state.acknowledge_received_data(event.flow_controlled_length, stream)
                    case events.StreamEnded():
                        return head, b"".join(parts)
                    case events.StreamReset() | events.ConnectionTerminated():
                        raise ConnectionError(f"the server ended the request: {event}")
