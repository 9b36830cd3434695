"""Measure a key/value service under load, with one clerk and with many. Each clerk does one operation at a time.

To compare systems, they are measured in turns. So if other programs use the machine, that affects all systems alike.
Each round gives one ratio between two systems, and the result is the median of these ratios.
"""

import asyncio
import json
import os
import platform
import statistics
import time
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, Protocol

import click
import msgspec
import psutil
from rich import box
from rich.console import Console
from rich.table import Table

from common import platforms
from common.main import event_loop_maker, new_event_loop
from common.workload import Kind, LoadDone, RunLoad
from labs.benchmark import html_charts
from labs.benchmark.baselines import BaselineSystem, NotInstalled
from labs.course import read_course
from labs.course.submission import check_runnable, commands, module_path
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.support.exit_status import BadUsage

OPERATIONS: Final[tuple[Kind, ...]] = ("put", "append", "get")
VALUE_SIZE: Final = 64
"""The length of each value, in characters."""
KEYS: Final = 1000
"""The number of keys that the clerks use."""
MEMORY_OPERATIONS: Final = 1_000_000
"""With `--memory`, the servers' memory is measured until this many operations are done."""
MEMORY_CLERKS: Final = 128
"""The number of clerks while the memory is measured."""
TABLE_WIDTH: Final = 120
"""The width of the table in characters."""


class System(Protocol):
    """A key/value service that can be measured."""

    name: str
    operations: tuple[Kind, ...]
    """The operations that it supports."""

    async def run(self, request: RunLoad) -> LoadDone:
        """Let the clerks of this system make the load that `request` describes, and return their results."""

    def servers(self) -> list[int]:
        """Return the process ids of its servers."""

    def clients(self) -> list[int]:
        """Return the process ids of its clients."""

    async def requests(self) -> int | None:
        """Return how many requests its servers and clients have sent so far. None if requests are not counted."""


@dataclass(frozen=True, slots=True)
class Service:
    """A key/value service of a lab, and how to start it."""

    name: str
    package: str
    servers: tuple[str, ...]
    start: Callable[[ProcessCluster], Awaitable[None]]
    """Starts the servers, and also the load generator: a process with the role and the name `load`."""
    peers: tuple[type[BaselineSystem], ...] = ()
    """Other systems to compare with. The table shows the ratio to the first of them."""


class RunningService:
    """A running service of a lab."""

    operations = OPERATIONS

    def __init__(self, service: Service, cluster: ProcessCluster) -> None:
        self.name = service.name
        self._names = service.servers
        self._cluster = cluster

    async def run(self, request: RunLoad) -> LoadDone:
        return await self._cluster.call("load", request, timeout=None)

    def servers(self) -> list[int]:
        return [self._cluster.pid(name) for name in self._names]

    def clients(self) -> list[int]:
        return [self._cluster.pid("load")]

    async def requests(self) -> int | None:
        counts = [(await self._cluster.snapshot(name)).requests for name in (*self._names, "load")]
        return sum(count for count in counts if count is not None)


@dataclass(frozen=True, slots=True)
class LoadSettings:
    """The settings of a measurement."""

    clerks: tuple[int, ...]
    """The numbers of clerks to try, one after the other."""
    rounds: int
    seconds: float
    """The length of each sample."""


@dataclass(frozen=True, slots=True)
class Sample:
    """The measurement of one system in one round, with one kind of operation and one number of clerks."""

    system: str
    operation: Kind
    clerks: int
    round: int
    operations_per_second: float
    median_ms: float
    slow_ms: float
    """The 99th percentile of the latency."""
    slowest_ms: float
    cpu_us: float
    """Microseconds of CPU time for each operation, in all processes including the clerks."""
    messages: float | None
    """Requests and replies for each operation, between all processes. None if they are not counted."""
    server_megabytes: float
    """The average resident memory of a server."""


@dataclass(frozen=True, slots=True)
class LoadRow:
    """A line of the table. Values are medians of all rounds. `least` and `most` are the extremes of the throughput."""

    operation: Kind
    clerks: int
    system: str
    operations_per_second: float
    least: float
    most: float
    median_ms: float
    slow_ms: float
    cpu_us: float
    messages: float | None
    server_megabytes: float
    throughput_ratio: float | None
    """The throughput divided by that of the other system. None if there is no other system to compare with."""
    latency_ratio: float | None
    """The median latency divided by that of the other system. Below 1 is faster."""


@dataclass(frozen=True, slots=True)
class MemorySample:
    """The memory of each server, in megabytes, after a number of operations."""

    operations: int
    resident: list[float]
    own: list[float]
    """Only the memory that a server does not share with other processes. Empty if it cannot be measured here."""


# --- measuring -------------------------------------------------------------------------------------------------------


async def measure(systems: Sequence[System], plan: LoadSettings, say: Callable[[str], None]) -> list[Sample]:
    """Measure the systems in turns: for each number of clerks and each operation, one system after the other."""
    for system in systems:
        say(f"{system.name}: warming up")
        await system.run(RunLoad(max(plan.clerks), 2 * plan.seconds, "put", VALUE_SIZE, KEYS))
    samples: list[Sample] = []
    for number in range(plan.rounds):
        order = systems if number % 2 == 0 else systems[::-1]
        for clerks in plan.clerks:
            for operation in OPERATIONS:
                say(f"round {number + 1} of {plan.rounds}: {operation}, {clerks} clerks")
                request = RunLoad(clerks, plan.seconds, operation, VALUE_SIZE, KEYS)
                samples += [await sample(system, request, number) for system in order if operation in system.operations]
    return samples


async def sample(system: System, request: RunLoad, number: int) -> Sample:
    """Make one measurement of one system. `number` is the number of the round."""
    pids = [*system.servers(), *system.clients()]
    requests_before = await system.requests()
    cpu_before = _cpu_seconds(pids)
    done = await system.run(request)
    cpu_seconds = _cpu_seconds(pids) - cpu_before
    requests_after = await system.requests()
    operations = done.operations + request.keys  # the load begins by writing every key once
    messages = None
    if requests_before is not None and requests_after is not None:
        messages = 2 * (requests_after - requests_before) / operations  # each request has a reply
    memory = [psutil.Process(pid).memory_info().rss for pid in system.servers()]
    return Sample(
        system=system.name,
        operation=request.operation,
        clerks=request.clerks,
        round=number,
        operations_per_second=done.operations / done.seconds,
        median_ms=1000 * done.median,
        slow_ms=1000 * done.slow,
        slowest_ms=1000 * done.slowest,
        cpu_us=1e6 * cpu_seconds / operations,
        messages=messages,
        server_megabytes=statistics.mean(memory) / 1e6,
    )


def _cpu_seconds(pids: Sequence[int]) -> float:
    times = [psutil.Process(pid).cpu_times() for pid in pids]
    return sum(each.user + each.system for each in times)


async def measure_memory(system: System, say: Callable[[str], None]) -> list[MemorySample]:
    """Measure the memory of the servers while the same keys are written again and again."""
    curve = [_memory(system, 0)]
    while curve[-1].operations < MEMORY_OPERATIONS:
        say(f"memory: {curve[-1].operations:,} of {MEMORY_OPERATIONS:,} operations")
        done = await system.run(RunLoad(MEMORY_CLERKS, 1.0, "put", VALUE_SIZE, KEYS))
        curve.append(_memory(system, curve[-1].operations + KEYS + done.operations))
    return curve


def _memory(system: System, operations: int) -> MemorySample:
    resident = [psutil.Process(pid).memory_info().rss / 1e6 for pid in system.servers()]
    unshared = [platforms.unshared_memory(pid) for pid in system.servers()]
    own = [size / 1e6 for size in unshared if size is not None]
    return MemorySample(operations, resident, own)


# --- results ---------------------------------------------------------------------------------------------------------


def summarise(samples: Sequence[Sample]) -> list[LoadRow]:
    """Make a row for each kind of operation, number of clerks and system."""
    rows: list[LoadRow] = []
    groups: dict[tuple[Kind, int, str], list[Sample]] = {}
    for sample in samples:
        groups.setdefault((sample.operation, sample.clerks, sample.system), []).append(sample)
    systems = list(dict.fromkeys(sample.system for sample in samples))
    for operation, clerks, system in sorted(groups, key=_row_order):
        group = groups[operation, clerks, system]
        peer_samples: list[Sample] = []
        if len(systems) > 1 and system == systems[0]:  # Only the first system is compared, and only with the second.
            peer = systems[1]
            # If the peer has no append, compare with its put.
            peer_operation = operation if (operation, clerks, peer) in groups else "put"
            peer_samples = groups[peer_operation, clerks, peer]
        speeds = [sample.operations_per_second for sample in group]
        message_counts = [sample.messages for sample in group if sample.messages is not None]
        rows.append(
            LoadRow(
                operation=operation,
                clerks=clerks,
                system=system,
                operations_per_second=statistics.median(speeds),
                least=min(speeds),
                most=max(speeds),
                median_ms=statistics.median(sample.median_ms for sample in group),
                slow_ms=statistics.median(sample.slow_ms for sample in group),
                cpu_us=statistics.median(sample.cpu_us for sample in group),
                messages=statistics.median(message_counts) if message_counts else None,
                server_megabytes=statistics.median(sample.server_megabytes for sample in group),
                throughput_ratio=_ratio(group, peer_samples, lambda sample: sample.operations_per_second),
                latency_ratio=_ratio(group, peer_samples, lambda sample: sample.median_ms),
            )
        )
    return rows


def _row_order(group: tuple[Kind, int, str]) -> tuple[int, int]:
    operation, clerks, _system = group
    return OPERATIONS.index(operation), clerks


def _ratio(ours: Sequence[Sample], theirs: Sequence[Sample], value: Callable[[Sample], float]) -> float | None:
    """Divide our value by theirs in each round, and return the median. None if there is nothing to compare with."""
    if not theirs:
        return None
    return statistics.median(value(one) / value(other) for one, other in zip(ours, theirs, strict=True))


def machine() -> dict[str, Any]:
    """Describe the machine."""
    load = os.getloadavg()[0]
    return {
        "processor": _cpu_model(),
        "cores": os.cpu_count(),
        "gigabytes": round(psutil.virtual_memory().total / 1e9, 1),
        "system": platform.platform(),
        "python": f"{platform.python_implementation()} {platform.python_version()}",
        "loop": event_loop_maker().__module__.partition(".")[0],
        "load at the beginning": round(load, 2),
    }


def _cpu_model() -> str:
    try:
        lines = Path("/proc/cpuinfo").read_text().splitlines()
    except OSError:
        return platform.processor()
    models = [line.partition(": ")[2] for line in lines if line.startswith("model name")]
    return models[0] if models else platform.processor()


def tabulate(rows: Sequence[LoadRow]) -> Table:
    """Make the table for the terminal."""
    table = Table("operation", "clerks", "system", box=box.SIMPLE_HEAD, padding=0)
    for heading in ("ops/s", "range", "p50 ms", "p99 ms", "CPU µs/op", "messages/op", "MB", "times peer's", "p50"):
        table.add_column(heading, justify="right")
    for row in rows:
        table.add_row(
            row.operation,
            str(row.clerks),
            row.system,
            f"{row.operations_per_second:,.0f}",
            f"{row.least:,.0f}-{row.most:,.0f}",
            f"{row.median_ms:.2f}",
            f"{row.slow_ms:.2f}",
            f"{row.cpu_us:.0f}",
            "" if row.messages is None else f"{row.messages:.1f}",
            f"{row.server_megabytes:.0f}",
            "" if row.throughput_ratio is None else f"{row.throughput_ratio:.1f}",
            "" if row.latency_ratio is None else f"{row.latency_ratio:.2f}",
        )
    return table


# --- the command -----------------------------------------------------------------------------------------------------


async def _measure(
    service: Service,
    fork_server: ForkServerClient,
    plan: LoadSettings,
    peers: bool,
    memory: bool,
    say: Callable[[str], None],
) -> tuple[list[Sample], list[MemorySample]]:
    async with AsyncExitStack() as stack:
        await fork_server.open()
        cluster = await stack.enter_async_context(ProcessCluster(service.package, fork_server))
        await service.start(cluster)
        running = RunningService(service, cluster)
        systems: list[System] = [running]
        compared = service.peers if peers else ()
        for peer in compared:
            try:
                systems.append(await stack.enter_async_context(peer(say)))
            except NotInstalled as reason:
                say(f"no {peer.name}: {reason}")
        samples = await measure(systems, plan, say)
        curve = await measure_memory(running, say) if memory else []
        return samples, curve


def _code_folders(submission: Path | None, package: str) -> list[Path]:
    """Return the folders with the code of the measured servers. Raises `click.UsageError`."""
    if submission is not None:
        try:
            check_runnable(read_course(""), submission, package, "process")
        except BadUsage as error:
            raise click.UsageError(str(error)) from None
        if package in commands(read_course(""), submission):
            raise click.UsageError(f"{package} in {submission} is a command. Only Python packages can be measured")
    return module_path(read_course(""), submission, package)


def command(service: Service) -> click.Command:
    """Make the command that measures a service."""

    @click.command(name=service.name, context_settings={"help_option_names": ["-h", "--help"]})
    @click.option("--peers", is_flag=True, help="Also measure a comparable system, etcd or Redis.")
    @click.option("--memory", is_flag=True, help=f"Also measure the memory during {MEMORY_OPERATIONS:,} operations.")
    @click.option("--clerks", multiple=True, type=click.IntRange(1, KEYS), default=(1, 8, 32, 128), show_default=True)
    @click.option("--rounds", type=click.IntRange(min=1), default=5, show_default=True)
    @click.option("--seconds", type=float, default=1.0, show_default=True, help="Length of each measurement.")
    @click.option("--submission", type=click.Path(path_type=Path), metavar="DIR", help="Measure the code in DIR.")
    @click.option("--json", "json_file", type=click.Path(dir_okay=False, writable=True, path_type=Path))
    @click.option("--html", "html_file", type=click.Path(dir_okay=False, writable=True, path_type=Path))
    def measure_service(
        peers: bool,
        memory: bool,
        clerks: tuple[int, ...],
        rounds: int,
        seconds: float,
        submission: Path | None,
        json_file: Path | None,
        html_file: Path | None,
    ) -> None:
        plan = LoadSettings(clerks, rounds, seconds)
        console = Console(width=TABLE_WIDTH)
        facts = machine()
        folders = _code_folders(submission, service.package)
        fork_server = ForkServerClient(service.package, f"benchmark-{uuid.uuid4().hex}", folders)
        say = partial(click.echo, err=True)
        try:
            with asyncio.Runner(loop_factory=new_event_loop) as runner:
                samples, curve = runner.run(_measure(service, fork_server, plan, peers, memory, say))
        finally:
            fork_server.close()
        rows = summarise(samples)
        console.print(tabulate(rows))
        if curve and not curve[0].own:
            console.print(f"unshared {platforms.MEMORY_UNKNOWN}")
        elif curve:
            for point in (curve[0], curve[1], curve[-1]):  # before the puts, after the first of them, and at the end
                own = ", ".join(f"{megabytes:.1f}" for megabytes in point.own)
                console.print(f"unshared memory of each server after {point.operations:,} operations, in MB: {own}")
        console.print(", ".join(f"{name} {value}" for name, value in facts.items()))
        report = {
            "version": 1,
            "service": service.name,
            "taken": time.strftime("%Y-%m-%d %H:%M"),
            "machine": facts,
            "plan": {**asdict(plan), "value_size": VALUE_SIZE, "keys": KEYS},
            "rows": [asdict(row) for row in rows],
            "samples": [asdict(sample) for sample in samples],
            "memory": [asdict(point) for point in curve],
        }
        if json_file is not None:
            json_file.write_bytes(msgspec.json.format(json.dumps(report).encode(), indent=1))
        if html_file is not None:
            html_file.write_text(html_charts.page(report))

    return measure_service
