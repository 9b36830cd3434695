"""Check the messages of a service when it starts, and the replies of its handlers.

Without these checks, a mistake in one server would show as an error in another one. The caller would get no reply, or a
reply that it cannot decode.
"""

import re
import sys
from annotationlib import Format
from collections.abc import Callable, Iterator
from functools import cache
from inspect import iscoroutine, isfunction, ismethod, signature
from typing import Any, Final, get_args

import msgspec
from msgspec.inspect import CustomType, type_info

LONG_ARRAY: Final = b"\xdd"
"""The first byte of an encoded array that has, or could have, more than 65,535 elements."""
_MODULE: Final = re.compile(r"(?:[\w<>]+\.)+")
_FIELD: Final = re.compile(r"\$\[(\d+)\]")
"""In its error messages, msgspec calls a field by its index."""


def name_of(type_: Any) -> str:
    """Return a type as it is written in code, such as `View` or `Done | NotPrimary`."""
    return _MODULE.sub("", str(type_)) if get_args(type_) else getattr(type_, "__name__", str(type_))


def parts(type_: Any) -> Iterator[Any]:
    """Yield the types that a type consists of, such as `int` and `View` for `dict[int, View | None]`."""
    arguments = get_args(type_)
    if not arguments:
        yield type_
    for argument in arguments:
        yield from parts(argument)


def is_message(type_: Any) -> bool:
    """Whether a type is a class of messages."""
    return isinstance(type_, type) and issubclass(type_, msgspec.Struct)


@cache
def check_request(request: type[msgspec.Struct], reply: Any) -> None:
    """Raise `TypeError` if this type of request, or the type of its reply, cannot be sent."""
    for message in (request, *filter(is_message, parts(reply))):
        check_message(message)
    if reason := why_not(reply):
        raise TypeError(f"the reply to {request.__name__} is a {name_of(reply)}, which cannot be sent: {reason}")


def check_handler(request: type[msgspec.Struct], handler: Any) -> None:
    """Raise `TypeError` if the handler cannot be called with the request."""
    if not callable(handler):
        raise TypeError(
            f"the handler of {request.__name__} is {handler!r:.200}, expected a function: write it without ()"
        )
    if _has_one_parameter(handler):
        return
    try:
        signature(handler, annotation_format=Format.FORWARDREF).bind(None)
    except TypeError:
        name = getattr(handler, "__qualname__", handler)
        raise TypeError(f"{name} handles {request.__name__}, so it needs one parameter, the request") from None
    except ValueError:  # a function that is not written in Python may have no signature
        pass


def _has_one_parameter(handler: Any) -> bool:
    """Whether this is a plain function or method with one parameter. This is much faster than `inspect.signature`."""
    function, parameters = (handler.__func__, 2) if ismethod(handler) else (handler, 1)
    if not isfunction(function):
        return False
    code = function.__code__
    return code.co_argcount == parameters and not code.co_kwonlyargcount


@cache
def check_message(message: type[msgspec.Struct], outer: tuple[type, ...] = ()) -> None:
    """Raise `TypeError` if a field of this message cannot be sent. Messages inside this one are checked, too.

    `outer` are the messages that contain this one.
    """
    try:
        fields = msgspec.structs.fields(message)
    except NameError as error:
        raise TypeError(f"{message.__name__} has a field of an unknown type: {error}. Import it there.") from None
    for field in fields:
        for part in parts(field.type):
            if is_message(part) and part not in (*outer, message):
                check_message(part, (*outer, message))
        if reason := why_not(field.type):
            raise TypeError(
                f"{message.__name__}.{field.name} is a {name_of(field.type)}, which cannot be sent: {reason}"
            )


@cache
def why_not(type_: Any) -> str:
    """Return what is wrong with a type whose values cannot be sent, or "" if they can be sent."""
    for part in parts(type_):
        if isinstance(part, type) and not is_message(part) and isinstance(type_info(part), CustomType):
            if part.__module__.partition(".")[0] in ("common", *sys.stdlib_module_names):
                return "use numbers, texts, lists, dicts or a Record of your own instead"
            return f"write `class {part.__name__}(Record):`"
    try:
        _decoder(type_)
    except TypeError as error:
        messages = [part.__name__ for part in parts(type_) if is_message(part)]
        if len(messages) < 2:
            return str(error).partition(" - type")[0]
        names = " and ".join(messages)
        return (
            f"{names} look the same when they arrive. Use only classes of your own here, each with a tag, as in "
            "`class MyOperation(Record, tag=True):`. Such a class can have an official message as a field"
        )
    return ""


@cache
def _decoder(type_: Any) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(type_)


def fits(value: Any, type_: Any) -> bool:
    """Whether a value can be sent, and decoded as this type."""
    try:
        _decoder(type_).decode(msgspec.msgpack.encode(value))
    except TypeError, ValueError, OverflowError, RecursionError, msgspec.MsgspecError:
        return False
    return True


def misfit(value: Any, type_: Any) -> str:
    """Describe a value that does not fit its type, as in `None, expected View`."""
    if isinstance(value, msgspec.Struct):
        for field in msgspec.structs.fields(value):
            part = getattr(value, field.name)
            if not fits(part, field.type):
                return f"a wrong {type(value).__name__}: {field.name} is {misfit(part, field.type)}"
    if is_message(value):
        name, fields = value.__name__, "…" if value.__struct_fields__ else ""
        if value in parts(type_):
            return f"the class {name} itself, expected {name_of(type_)}: write {name}({fields})"
        return f"the class {name}, expected {name_of(type_)}"
    if iscoroutine(value):
        return f"the coroutine {value.__qualname__}, expected {name_of(type_)}: is an await missing?"
    return f"{value!r:.200}, expected {name_of(type_)}"


def with_names(error: Exception, data: bytes | msgspec.Raw, type_: Any) -> str:
    """Return the text of a decoding error, but with the names of fields: `View.primary` instead of `$[1]`."""
    text = str(error)
    found = _FIELD.search(text)
    if found is None:
        return text
    if bytes(memoryview(data)[:1]) == LONG_ARRAY:  # its parts could need too much memory
        return text
    try:
        first, *_ = msgspec.msgpack.decode(data, type=list[msgspec.Raw])
    except msgspec.MsgspecError, RecursionError:
        return text
    for message in filter(is_message, parts(type_)):
        tag = message.__struct_config__.tag
        if tag is None or bytes(first) == msgspec.msgpack.encode(tag):
            fields = message.__struct_fields__ if tag is None else ("tag", *message.__struct_fields__)
            return text.replace(found[0], f"{message.__name__}.{fields[int(found[1])]}")
    return text


def wrong_reply(handler: Callable[..., Any], reply: Any, expected: Any) -> TypeError:
    """Return the error for a handler whose reply has the wrong type. It says where the handler is defined.

    The handler has already returned, so the line of its `return` is unknown. The place has the format of a traceback,
    in which the harness looks for the solution's lines.
    """
    function = getattr(handler, "__func__", handler)
    name = getattr(function, "__qualname__", repr(handler))
    text = f"{name} returned {misfit(reply, expected)}"
    if reply is None:
        text += ": every path through it has to return a value"
    if code := getattr(function, "__code__", None):
        text += f'\n  File "{code.co_filename}", line {code.co_firstlineno}, in {code.co_name}'
        text += "\n    (the function begins at this line)"
    return TypeError(text)


def wrong_request(request: object) -> TypeError:
    """Return the error for a request that cannot be encoded."""
    if isinstance(request, type):
        return TypeError(f"cannot send the class {request.__name__}: write {request.__name__}(…) to create a request")
    return TypeError(f"cannot send {misfit(request, type(request))}")
