"""MessagePack-RPC: encode typed messages as frames, and decode them. This module does no IO.

The specification (github.com/msgpack-rpc/msgpack-rpc, spec.md) has three messages, each one MessagePack array:

* A request is `[0, msgid, method, params]`. It is answered by exactly one response.
* A response is `[1, msgid, error, result]`. Either the error or the result is nil.
* A notification is `[2, method, params]`. It is never answered.

A frame does not begin with its length. So `FrameReader` first finds the end of each frame, without building any values.
Only whole frames are decoded, and directly into the expected types. This protects the server. A few bytes can announce
a list of four billion elements, but the server uses no memory for elements that have not arrived.
"""

from collections.abc import Mapping
from functools import cached_property
from typing import Annotated, Any, Final, Generic, TypeVar, get_args

import msgpack
import msgspec

from common.checks import check_handler, check_request, fits, with_names, wrong_reply, wrong_request

R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)

MAX_FRAME: Final = 64 * 1024 * 1024
"""The largest frame, in bytes. A longer one ends the connection."""
MAX_ERROR: Final = 100_000
"""If the error in a response is longer, in bytes, only its length is shown."""
MAX_NESTING: Final = 1024
"""How deep arrays and maps may be nested in a frame; msgpack has the same limit. A deeper frame ends the connection."""
MAX_CHECKED: Final = 4096
"""A server checks each reply of up to this many bytes. Checking longer ones would cost too much time and memory."""
LOST: Final = "network: the request or its reply was lost"
"""The error text with which a tap reports a lost message. The call then fails at once, and not after its timeout."""

REQUEST, RESPONSE, NOTIFICATION = 0, 1, 2


class Record(msgspec.Struct, array_like=True, forbid_unknown_fields=True, gc=False):
    """The base class for structured values in messages, such as a reply or an entry of a log.

    Declare its fields with types, as in a dataclass. It is encoded as an array of these fields, in order.
    """


class Reply(Record, tag=True):
    """The base class for replies if a request has several kinds of them, as in `Request[Value | WrongServer]`.

    It is a `Record` whose array begins with the name of its class, such as `["Value", "x"]`. So the caller can tell
    which kind it got.
    """


class Request(Record, Generic[R_co]):
    """The base class of all requests. `class Add(Request[Count])` declares a request whose reply is a `Count`.

    Declare its fields with types, as in a dataclass. In MessagePack-RPC, the name of the class is the method, and the
    fields in order are the params.
    """


class Malformed(Exception):
    """These bytes are not MessagePack-RPC, so the connection has to end."""


MessageId = Annotated[int, msgspec.Meta(ge=0, lt=2**32)]


class RequestFrame(msgspec.Struct, array_like=True, tag=REQUEST, forbid_unknown_fields=True, gc=False):
    """A request (`msgid` is a number) or a notification (`msgid` is None). `params` is still encoded."""

    msgid: MessageId | None
    method: str
    params: msgspec.Raw


class ResponseFrame(msgspec.Struct, array_like=True, tag=RESPONSE, forbid_unknown_fields=True, gc=False):
    """The response to the request `msgid`: an error text, or a result that is still encoded."""

    msgid: MessageId
    error: str | None
    result: msgspec.Raw


_encoder = msgspec.msgpack.Encoder()
encode = _encoder.encode
"""`encode(value)` returns a record or a plain value as MessagePack bytes, for example to write it to a disk.

To read it back, call `msgspec.msgpack.decode(data, type=YourRecord)`.
"""

_usual_frame: msgspec.msgpack.Decoder[RequestFrame | ResponseFrame] = msgspec.msgpack.Decoder(
    RequestFrame | ResponseFrame
)
_three_parts = msgspec.msgpack.Decoder(tuple[int, msgspec.Raw, msgspec.Raw])
_four_parts = msgspec.msgpack.Decoder(tuple[int, msgspec.Raw, msgspec.Raw, msgspec.Raw])
_integer = msgspec.msgpack.Decoder(int)
_text = msgspec.msgpack.Decoder(str)
_bytes = msgspec.msgpack.Decoder(bytes)


def encode_request(msgid: int, request: Request[Any]) -> bytes:
    """Return the frame of a request that expects a response with the number `msgid` (0 to 2**32 - 1)."""
    try:
        return _encoder.encode((REQUEST, msgid, type(request).__name__, request))
    except TypeError:
        raise wrong_request(request) from None


def request_frame(msgid: int, method: str, params: bytes) -> bytes:
    """Like `encode_request`, for a request that is already encoded."""
    return _encoder.encode((REQUEST, msgid, method, msgspec.Raw(params)))


def encode_notification(request: Request[Any]) -> bytes:
    """Return the frame of a request that expects no response."""
    return _encoder.encode((NOTIFICATION, type(request).__name__, request))


def encode_result(msgid: int, result: Any) -> bytes:
    """Return the frame of a successful response to the request `msgid`."""
    return _encoder.encode((RESPONSE, msgid, None, result))


def response_frame(msgid: int, error: str | None, result: bytes) -> bytes:
    """Like `encode_result` or `encode_error`, for a result that is already encoded."""
    return _encoder.encode((RESPONSE, msgid, error, msgspec.Raw(result)))


def encode_error(msgid: int, error: str) -> bytes:
    """Return the frame that refuses the request `msgid` with an error text."""
    return _encoder.encode((RESPONSE, msgid, error, None))


def encodable(text: str) -> str:
    """Escape lone surrogates, which UTF-8 cannot encode."""
    return text if text.isascii() else text.encode(errors="backslashreplace").decode()


def error_text(error: BaseException) -> str:
    """Return the text of an exception in a form that can be sent, even if its `__str__` fails."""
    try:
        return encodable(str(error))
    except Exception:
        return f"<{type(error).__name__}: str() failed>"


def reply_type(request: type[Request[Any]]) -> Any:
    """Return the `R` of a `class SomeRequest(Request[R])`."""
    for base in getattr(request, "__orig_bases__", ()):
        if getattr(base, "__origin__", None) is Request:
            return get_args(base)[0]
    raise TypeError(f"class {request.__name__} names no reply. Write class {request.__name__}(Request[TheReply]).")


_reply_decoders: dict[type[Request[Any]], msgspec.msgpack.Decoder[Any]] = {}
_param_decoders: dict[type[Request[Any]], msgspec.msgpack.Decoder[Any]] = {}


def decode_result(request: type[Request[R]], result: msgspec.Raw | bytes) -> R:
    """Decode the reply to a request of this type. Raises `ValueError` if it has another type."""
    decoder = _reply_decoders.get(request)
    if decoder is None:
        decoder = _reply_decoders[request] = msgspec.msgpack.Decoder(reply_type(request))
    try:
        reply: R = decoder.decode(result)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
        raise ValueError(with_names(error, result, reply_type(request))) from None
    return reply


class UnreadableReply(TypeError):
    """A reply that its caller could not decode. The server sends this error instead, because it knows the handler."""


class Methods:
    """The requests that a service answers, by method name."""

    def __init__(self, handlers: Mapping[type[Request[Any]], Any]) -> None:
        """Raises `TypeError` for a message that cannot be sent, a handler that does not fit, or a name used twice."""
        self._by_name = {request.__name__: request for request in handlers}
        for request in handlers:
            if (other := self._by_name[request.__name__]) is not request:
                raise TypeError(
                    f"serve got two requests named {request.__name__}: one from {request.__module__}, and one from"
                    f" {other.__module__}. A message carries only this name, so rename one of them."
                )
        self._handlers = handlers
        self._known: dict[type[Request[Any]], set[type]] = {request: set() for request in handlers}
        """For each request, the types of the replies so far. The first reply of each type is checked, however long."""
        for request, handler in handlers.items():
            check_request(request, reply_type(request))
            check_handler(request, handler)

    def decode(self, method: str, params: msgspec.Raw | bytes) -> Request[Any]:
        """Return the typed request.

        If it fits no method, raises a `ValueError` whose message is meant for the caller.
        """
        request = self._by_name.get(method)
        if request is None:
            known = ", ".join(sorted(self._by_name))
            raise ValueError(f"expected a method that this server has ({known}), got {method[:100]!r}")
        decoder = _param_decoders.get(request)
        if decoder is None:
            decoder = _param_decoders[request] = msgspec.msgpack.Decoder(request)
        try:
            decoded: Request[Any] = decoder.decode(params)
        except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
            fields = ", ".join(request.__struct_fields__)
            raise ValueError(f"{method}({fields}): {with_names(error, params, request)}") from None
        return decoded

    def encode_reply(self, request: type[Request[Any]], reply: Any, msgid: int | None = None) -> bytes:
        """Encode a reply. With a `msgid`, return a whole response frame. Raises `TypeError` if its type is wrong."""
        request = self._by_name[request.__name__]  # a simulated caller may have its own class with this name
        known = self._known[request]
        if type(reply) not in known:
            self._check(request, reply)
            known.add(type(reply))
        try:
            encoded = encode(reply) if msgid is None else encode_result(msgid, reply)
        except TypeError:
            self._check(request, reply)
            raise
        if len(encoded) <= MAX_CHECKED:
            try:
                decode_result(request, encoded if msgid is None else encode(reply))
            except ValueError:
                raise UnreadableReply(wrong_reply(self._handlers[request], reply, reply_type(request))) from None
        return encoded

    def _check(self, request: type[Request[Any]], reply: Any) -> None:
        expected = reply_type(request)
        if not fits(reply, expected):
            raise wrong_reply(self._handlers[request], reply, expected)


def decode_frame(frame: bytes) -> RequestFrame | ResponseFrame:
    """Decode a whole frame, except its params or result. Raises `Malformed`."""
    usual = decode_single(frame)  # the fast way, which fails only for unusual frames
    if usual is not None:
        return usual
    try:
        kind, *parts = _parts(frame)
        if kind == REQUEST and len(parts) == 3:
            return RequestFrame(_msgid(parts[0]), _method(parts[1]), parts[2])
        if kind == RESPONSE and len(parts) == 3:
            return ResponseFrame(_msgid(parts[0]), _error(parts[1]), parts[2])
        if kind == NOTIFICATION and len(parts) == 2:
            return RequestFrame(None, _method(parts[0]), parts[1])
    except (msgspec.DecodeError, RecursionError, ValueError, TypeError) as error:
        raise Malformed(f"expected a MessagePack-RPC message, got {frame[:24]!r}: {error}") from None
    raise Malformed(
        f"expected [0, msgid, method, params], [1, msgid, error, result] or [2, method, params], got {frame[:24]!r}"
    )


def _parts(frame: bytes) -> tuple[Any, ...]:
    """Return the kind of a frame and its other parts, which are still encoded.

    They are decoded only if they have the right type. A list with millions of elements would use too much memory.
    """
    try:
        return _four_parts.decode(frame)
    except msgspec.ValidationError:
        return _three_parts.decode(frame)


def _msgid(encoded: msgspec.Raw) -> int:
    number = _integer.decode(encoded)
    if not 0 <= number < 2**32:
        raise Malformed(f"expected a msgid from 0 to 2**32 - 1, got {number}")
    return number


def _method(encoded: msgspec.Raw) -> str:
    try:
        return _text.decode(encoded)
    except msgspec.ValidationError:
        return _bytes.decode(encoded).decode()  # some clients write a method's name as binary


def _error(encoded: msgspec.Raw) -> str | None:
    """Return the text of an error. Some servers send other values than a text."""
    size = len(memoryview(encoded))
    error = msgspec.msgpack.decode(encoded) if size <= MAX_ERROR else f"an error of {size} bytes"
    return error if error is None or isinstance(error, str) else repr(error)[:1000]


def decode_single(data: bytes) -> RequestFrame | ResponseFrame | None:
    """Return the frame if these bytes are exactly one request or response, otherwise None."""
    try:
        frame = _usual_frame.decode(data)
    except msgspec.DecodeError, RecursionError, ValueError:
        return None
    return frame if frame.msgid is not None else None


class FrameReader:
    """Splits the bytes of one connection into frames. Pass it each piece as it arrives."""

    def __init__(self, max_frame: int = MAX_FRAME) -> None:
        self._max_frame = max_frame
        self._kept = bytearray()  # the bytes of a frame whose end has not arrived
        self._start = 0  # the number of bytes that arrived on this connection before those in `_kept`
        self.longest = 0
        """The most bytes that an incomplete frame has had. The unpacker never frees its buffer for them."""

    @cached_property
    def _unpacker(self) -> msgpack.Unpacker:
        """An unpacker takes 40 KiB, and 1 MiB more without `read_size`. Most connections never need one."""
        return msgpack.Unpacker(read_size=min(4096, self._max_frame), max_buffer_size=2 * self._max_frame)

    @property
    def is_between_frames(self) -> bool:
        """Whether the next byte begins a new frame."""
        return not self._kept

    @property
    def unfinished(self) -> int:
        """The number of bytes received so far of an incomplete frame."""
        return len(self._kept)

    def feed(self, data: bytes) -> list[bytes]:
        """Add some bytes. Return the frames that are now complete, in order. Raises `Malformed`."""
        frames: list[bytes] = []
        # Feed the unpacker pieces of at most max_frame bytes. So it never holds more than twice as many: a piece, and
        # an unfinished frame.
        for at in range(0, len(data), self._max_frame):
            self._feed(data[at : at + self._max_frame], frames)
        return frames

    def _feed(self, data: bytes, frames: list[bytes]) -> None:
        unpacker = self._unpacker
        unpacker.feed(data)
        kept: bytes | bytearray = data
        if self._kept:
            self._kept += data
            kept = self._kept
            self.longest = max(self.longest, len(kept))
        start, position = self._start, 0
        try:
            while True:
                unpacker.skip()
                end = unpacker.tell() - start
                if end - position > self._max_frame:
                    break
                frames.append(data[position:end] if kept is data else bytes(memoryview(kept)[position:end]))
                position = end
        except msgpack.OutOfData:
            pass
        except (msgpack.StackError, ValueError) as error:
            raise Malformed(
                f"these bytes are not MessagePack, or nested more than {MAX_NESTING} deep: {error!r}"
            ) from None
        self._check_length(len(kept) - position)
        if position == len(kept):
            if self._kept:
                self._kept = bytearray()
        elif kept is data:
            self._kept = bytearray(data[position:])
        else:
            del self._kept[:position]
        self._start = start + position

    def _check_length(self, length: int) -> None:
        if length > self._max_frame:
            raise Malformed(f"expected frames of at most {self._max_frame} bytes, got a longer one")
