"""An append-only file of checksummed changes. It is rewritten at the start and after a snapshot."""

import asyncio
import struct
import zlib

import msgspec
from raft_messages import Entry

Change = tuple[int, str | None, int, int, bytes | None, int, list[Entry]]


def frame(*change) -> bytes:
    body = msgspec.msgpack.encode(change)
    return struct.pack("II", len(body), zlib.crc32(body)) + body


class Journal:
    def __init__(self, disk) -> None:
        self.disk, self.lock = disk, asyncio.Lock()
        self.saved = (0, None, 0, 0, b"", [])

    async def load(self):
        data = await self.disk.read("journal") if self.disk else b""
        at = 0
        while at + 8 <= len(data):
            size, crc = struct.unpack_from("II", data, at)
            body = data[at + 8 : at + 8 + size]
            if not size or len(body) < size or zlib.crc32(body) != crc:
                break
            term, vote, base, base_term, snapshot, keep, new = msgspec.msgpack.decode(body, type=Change)
            self.saved = (
                term,
                vote,
                base,
                base_term,
                self.saved[4] if snapshot is None else snapshot,
                self.saved[5][:keep] + new,
            )
            at += 8 + size
        if data:
            await self.rewrite(self.saved)
        return *self.saved[:5], list(self.saved[5])

    async def rewrite(self, state) -> None:
        await self.disk.write("new", frame(*state[:5], 0, state[5]))
        await self.disk.sync()
        await self.disk.rename("new", "journal")
        await self.disk.sync()

    async def save(self, current) -> None:
        if self.disk is None:
            return
        async with self.lock:
            state = current()
            if state == self.saved:
                return
            if state[2] != self.saved[2]:
                await self.rewrite(state)
            else:
                old, log = self.saved[5], state[5]
                keep = min(len(old), len(log))
                while keep and old[keep - 1].term != log[keep - 1].term:
                    keep -= 1
                await self.disk.append("journal", frame(*state[:4], None, keep, log[keep:]))
                await self.disk.sync()
            self.saved = state
