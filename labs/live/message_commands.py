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
from labs.prompt.grammar import BadCommand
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
        # Without this operation in the history, `check` could not explain the answers to later ones.
        ck = await session.free_clerk(name) if name in session.clerks else Clerk(session.cluster, name)
        kind: OperationKind = "get" if isinstance(request, Get) else "put" if isinstance(request, Put) else "append"
        said = await record(session, words.entry, ck, kind, request.key, getattr(request, "value", None), _reply)
    else:
        words.entry.request = request
        task = session.cluster.spawn(session.cluster.call(name, request, timeout=None))
        said = await session.answer(words.entry, task, f"{name}: {request!r}", repr)
    return said or "no answer yet. You can go on: it is shown when it comes"


def _reply(operation: Operation) -> str:
    return repr(Value(operation.result or "") if operation.op == "get" else Done())


@command("messages", "Messages", "messages", recorded=False)
async def messages(words: TypedCommand) -> str:
    """List the requests that `send` knows.

    A server refuses a request that it has no handler for, and names the requests that it has.
    """
    found = {
        _usage(each): (each.__doc__ or "").partition("\n")[0] for each in requests_of(words.session.shape.lab).values()
    }
    width = max(map(len, found), default=0)
    return "\n".join(f"{usage:{width}}  {does}" for usage, does in found.items())


def read_request(requests: Mapping[str, type[Request[Any]]], name: str, words: list[str]) -> Request[Any]:
    """Return the request with this name, with one word for each field. Raises `BadCommand`."""
    if name not in requests:
        raise BadCommand(f"there is no request {shown(name)}. Choose one of {', '.join(requests)}")
    fields = msgspec.structs.fields(requests[name])
    if not sum(each.required for each in fields) <= len(words) <= len(fields):
        raise BadCommand(f"Usage: send SERVER {_usage(requests[name])}")
    return requests[name](*map(_read_field, fields, words))


def _read_field(wanted: msgspec.structs.FieldInfo, word: str) -> object:
    if wanted.type in (str, bytes):
        return word if wanted.type is str else word.encode()
    try:
        try:
            return msgspec.json.decode(word, type=wanted.type)
        except msgspec.DecodeError:
            return msgspec.convert(word, wanted.type)  # a string without quotes, as for `str | None`
    except msgspec.ValidationError:
        kind = inspect.formatannotation(wanted.type)
        raise BadCommand(f"{wanted.name.upper()} must be of the type {kind}, in JSON, not {shown(word)}") from None


def _usage(request: type[Request[Any]]) -> str:
    return " ".join([request.__name__, *map(str.upper, request.__struct_fields__)])
