"""The commands that send any of a lab's requests by hand."""

import inspect
from collections.abc import Mapping
from typing import Any

import msgspec

from common.protocol import Append, Done, Get, Put, Value
from common.wire import Request
from labs.cluster import Clerk
from labs.live.command_table import TypedCommand, command
from labs.live.layouts import requests_of
from labs.live.live_session import record
from labs.repl.grammar import BadCommand
from labs.support.text import shown
from labs.traces.history import Operation, OperationKind


@command("send SERVER MESSAGE [FIELDS...]", "Messages", "send ck-1 Get a")
async def send(words: TypedCommand) -> str:
    """Send a request to a server or a clerk, and show the reply.

    `messages` lists the requests and their fields. Type strings as they are, and others as JSON: 3, '["a"]'.
    No fault affects this request. To see the effect of faults, send it to a clerk, which then calls the servers.
    """
    session, name = words.session, words.server()
    request = read_request(requests_of(session.shape.lab), words["MESSAGE"], words.arguments.get("FIELDS", []))
    if session.shape.clerk is not None and isinstance(request, Get | Put | Append):
        # Record the request as an operation in the history. Otherwise, a later Get could return a value that nobody
        # seems to have written, and the command `check` would fail.
        ck = await session.free_clerk(name) if name in session.clerks else Clerk(session.cluster, name)
        value = None if isinstance(request, Get) else request.value
        answer = await record(session, words.entry, ck, _kind_of(request), request.key, value, _reply)
    else:
        words.entry.request = request
        task = session.cluster.spawn(session.cluster.call(name, request, timeout=None))
        answer = await session.answer(words.entry, task, f"{name}: {request!r}", repr)
    return answer or "no answer yet. You can continue: it is shown when it comes"


def _kind_of(request: Get | Put | Append) -> OperationKind:
    if isinstance(request, Get):
        return "get"
    return "put" if isinstance(request, Put) else "append"


def _reply(operation: Operation) -> str:
    """Return the reply message that stands for the result of an operation, as text."""
    if operation.op == "get":
        return repr(Value(operation.result or ""))
    return repr(Done())


@command("messages", "Messages", "messages", recorded=False)
async def messages(words: TypedCommand) -> str:
    """List the requests that `send` knows.

    A server refuses a request that it has no handler for, and names the requests that it has.
    """
    summaries = {}
    for request in requests_of(words.session.shape.lab).values():
        docstring = request.__doc__ or ""
        summaries[_usage(request)] = docstring.partition("\n")[0]
    width = max(map(len, summaries), default=0)
    return "\n".join(f"{usage:{width}}  {summary}" for usage, summary in summaries.items())


def read_request(requests: Mapping[str, type[Request[Any]]], name: str, words: list[str]) -> Request[Any]:
    """Make a request of the type `name`. `words` are the values of its fields, as typed. Raises `BadCommand`."""
    if name not in requests:
        raise BadCommand(f"there is no request {shown(name)}. Choose one of {', '.join(requests)}")
    request_type = requests[name]
    fields = msgspec.structs.fields(request_type)
    required = sum(field.required for field in fields)
    if not required <= len(words) <= len(fields):
        raise BadCommand(f"Usage: send SERVER {_usage(request_type)}")
    values = [_read_field(field, word) for field, word in zip(fields, words, strict=False)]
    return request_type(*values)


def _read_field(field: msgspec.structs.FieldInfo, word: str) -> object:
    """Convert a typed word to the type of the field. Raises `BadCommand`."""
    if field.type is str:
        return word
    if field.type is bytes:
        return word.encode()
    try:
        try:
            return msgspec.json.decode(word, type=field.type)
        except msgspec.DecodeError:
            return msgspec.convert(word, field.type)  # not JSON: try it as a string, as in a field `str | None`
    except msgspec.ValidationError:
        kind = inspect.formatannotation(field.type)
        raise BadCommand(f"{field.name.upper()} must be of the type {kind}, in JSON, not {shown(word)}") from None


def _usage(request: type[Request[Any]]) -> str:
    """Return the name and the fields of a request, such as `Put KEY VALUE`."""
    arguments = [name.upper() for name in request.__struct_fields__]
    return " ".join([request.__name__, *arguments])
