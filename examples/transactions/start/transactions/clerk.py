"""The clerk: a client that sends each operation to the group of its smallest key. See README.md."""

from common.host import Host


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.masters = masters

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        raise NotImplementedError("Clerk.get is still to be written: transactions/clerk.py")

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        raise NotImplementedError("Clerk.put is still to be written: transactions/clerk.py")

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        raise NotImplementedError("Clerk.append is still to be written: transactions/clerk.py")

    async def multi_get(self, keys: list[str]) -> dict[str, str]:
        """Return the values that these keys have at one moment."""
        raise NotImplementedError("Clerk.multi_get is still to be written: transactions/clerk.py")

    async def multi_put(self, values: dict[str, str]) -> None:
        """Set all these keys at one moment."""
        raise NotImplementedError("Clerk.multi_put is still to be written: transactions/clerk.py")

    async def swap(self, first: str, second: str) -> None:
        """Exchange the values of two keys."""
        raise NotImplementedError("Clerk.swap is still to be written: transactions/clerk.py")
