# The roles of all labs. Each process answers from its own memory, and never calls another one.

from common import protocol as p


async def alone(host, **arguments):
    values, decided, log = {}, {}, []

    def put(request):
        values[request.key] = request.value
        return p.Done()

    def append(request):
        values[request.key] = values.get(request.key, "") + request.value
        return p.Done()

    def start(request):
        decided.setdefault(request.seq, request.value)
        return p.Done()

    def submit(request):
        log.append(request.operation)
        return p.Place(len(log) - 1)

    await host.serve(
        {
            **dict.fromkeys((p.DoneUpTo, p.Join, p.Leave, p.Move), lambda _: p.Done()),
            **dict.fromkeys((p.Ping, p.GetView), lambda _: p.View(0, "", "")),
            p.Get: lambda request: p.Value(values.get(request.key, "")),
            p.Put: put,
            p.Append: append,
            p.Start: start,
            p.Status: lambda request: p.Decided(decided[request.seq]) if request.seq in decided else p.Pending(),
            p.Max: lambda _: p.Number(max(decided, default=-1)),
            p.Min: lambda _: p.Number(0),
            p.Submit: submit,
            p.GetApplied: lambda _: p.Applied(log),
            p.Query: lambda _: p.Config(0, [p.NOBODY] * p.DEFAULT_SHARDS, {}),
            p.GetShards: lambda _: p.Shards(0, []),
        }
    )


ROLES = dict.fromkeys(
    ("viewserver", "pbserver", "clerk", "paxos", "rsm", "kvpaxos", "shardmaster", "masterclerk", "shardkv"), alone
)
