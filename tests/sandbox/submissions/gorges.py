# The view service allocates more memory at once than it may use.

_serve = ROLES["viewserver"]


async def _gorge(host):
    bytes(1_000_000_000)


ROLES["viewserver"] = _gorge
