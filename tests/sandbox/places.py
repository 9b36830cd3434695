"""Imitate the containers and machines on which courses grade. Programs have fewer rights there than on this machine.

    python -m tests.sandbox.places NAME FOLDER COMMAND…

runs a command as in the container or machine called NAME. This needs root, but no container engine. The command sees
this machine's files. Everything that it writes is deleted at the end, except in FOLDER.
"""

import contextlib
import errno
import os
import platform
import stat
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

from labs.processes import process_control
from labs.sandbox import linux_api, seccomp, syscall_allowlist

NEW_NAMESPACES: Final = 0x7E020000
"""All flags of `clone` that create a namespace."""
ROOT: Final = Path(__file__).parents[2]

DOCKER_CAPABILITIES: Final = (0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 27, 29, 31)
"""CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, SETGID, SETUID, SETPCAP, NET_BIND_SERVICE, NET_RAW, SYS_CHROOT, MKNOD,
AUDIT_WRITE, SETFCAP."""
SYS_PTRACE: Final = 19

NAMESPACE_CALLS: Final = {"x86_64": (272, 308, 165, 166, 155), "aarch64": (97, 268, 40, 39, 41)}
"""unshare, setns, mount, umount2, pivot_root."""
TRACE_CALLS: Final = {"x86_64": (101, 310, 311, 312, 438, 440), "aarch64": (117, 270, 271, 272, 438, 440)}
"""ptrace, process_vm_readv and _writev, kcmp, pidfd_getfd, process_madvise: allowed with the capability SYS_PTRACE."""
OTHER_CALLS: Final = {
    "x86_64": (248, 249, 250, 298, 321, 323, 304, 227, 164, 300),
    "aarch64": (217, 218, 219, 241, 280, 282, 265, 112, 170, 262),
}
"""add_key, request_key, keyctl, perf_event_open, bpf, userfaultfd, open_by_handle_at, clock_settime, settimeofday,
fanotify_init."""
NEW_CALLS: Final = (425, 426, 427, 428, 429, 430, 431, 432, 433, 442)
"""io_uring, the new mount calls, mount_setattr. Their numbers are the same on all machines."""
CLONE3: Final = 435
LANDLOCK: Final = (444, 445, 446)

CPU_GROUPS: Final = Path("/sys/fs/cgroup/cpu")
"""Control groups of version 1. They are needed to limit the CPU time of a container."""
PERIOD: Final = 100_000
"""The period, in microseconds, for which the kernel limits the CPU time of a group."""
LOOK_EVERY: Final = 0.2
"""Seconds between two checks of the memory that a container uses."""

MASKED: Final = ("/proc/kcore", "/proc/keys", "/proc/timer_list", "/proc/sched_debug")
PIVOT_ROOT: Final = {"x86_64": 155, "aarch64": 41}
READ_ONLY: Final = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")
"""The parts of /proc that Docker makes read-only. Docker hides the parts in `MASKED`."""


class Place(NamedTuple):
    """A container or machine on which a course grades. The fields describe the differences from this machine."""

    user: int = 0
    capabilities: tuple[int, ...] = DOCKER_CAPABILITIES
    namespaces: bool = False
    """Whether processes can make namespaces and mount file systems."""
    landlock: int = 0
    """The error with which Landlock's system calls fail, or 0 if Landlock works."""
    shared_memory: str = "size=64m"
    """The mount options of /dev/shm."""
    cores: float = 0
    """The number of processors that it may use. If 0, there is no limit."""
    memory: int = 0
    """Bytes of memory for all its processes. If they use more, they are killed. If 0, there is no limit."""


PLACES: Final[Mapping[str, Place]] = {
    "docker": Place(),
    "docker --cap-add SYS_PTRACE": Place(capabilities=(*DOCKER_CAPABILITIES, SYS_PTRACE)),
    "docker, no Landlock": Place(landlock=errno.ENOSYS),
    "docker, Landlock refused": Place(landlock=errno.EPERM),
    "docker, Landlock switched off, no /dev/shm": Place(landlock=errno.EOPNOTSUPP, shared_memory="size=4k,mode=0"),
    "docker, another user": Place(user=1000, capabilities=()),
    "docker, another user, no Landlock": Place(user=1000, capabilities=(), landlock=errno.ENOSYS),
    "docker, no capabilities": Place(capabilities=()),
    "docker, no capabilities, no Landlock": Place(capabilities=(), landlock=errno.ENOSYS),
    "gradescope": Place(landlock=errno.ENOSYS, cores=0.5, memory=768 * 2**20),
    "new machine": Place(user=1000, capabilities=(), namespaces=True),
    "old machine": Place(user=1000, capabilities=(), namespaces=True, landlock=errno.ENOSYS),
}


# --- entering a place ------------------------------------------------------------------------------------------------


def enter(place: Place, scratch: Path, folder: Path, command: list[str]) -> NoReturn:
    """Enter the imitated container, and replace this process by the command. `scratch` is an empty folder."""
    here = os.getcwd()
    _mount(place, scratch, folder)
    os.chdir(here)
    _refuse(place)
    for capability in range(linux_api.LAST_CAPABILITY + 1):
        if capability not in place.capabilities:
            with contextlib.suppress(OSError):  # this kernel does not know the capability
                linux_api.prctl(linux_api.PR_CAPBSET_DROP, capability)
    if place.user:
        os.setgroups([])
        os.setresgid(place.user, place.user, place.user)
        os.setresuid(place.user, place.user, place.user)
    os.execvp(command[0], command)


def _mount(place: Place, scratch: Path, folder: Path) -> None:
    """Change the root to an overlay of this machine's files, with the /proc and /dev of a container."""
    linux_api.mount("none", "/", "none", linux_api.MS_REC | linux_api.MS_PRIVATE)
    _mount_new("tmpfs", scratch, "mode=755")
    upper, work, root = (scratch / name for name in ("upper", "work", "root"))
    for each in (upper, work, root):
        each.mkdir()
    _mount_new("overlay", root, f"lowerdir=/,upperdir={upper},workdir={work}")
    _mount_new("tmpfs", root / "dev", "mode=755")
    for device in ("null", "zero", "full", "random", "urandom"):
        os.mknod(root / "dev" / device, stat.S_IFCHR, os.stat(f"/dev/{device}").st_rdev)
        (root / "dev" / device).chmod(0o666)
    (root / "dev/shm").mkdir()
    _mount_new("tmpfs", root / "dev/shm", place.shared_memory)
    _mount_new("proc", root / "proc", "nosuid,nodev,noexec")
    _bind(folder, root)
    _show_limits(place, root)
    if not place.namespaces:
        _hide_parts_of_proc(root)
    for closed in {path for path in (*Path(sys.base_prefix).parents, *ROOT.parents) if path != Path("/")}:
        (root / closed.relative_to("/")).chmod(0o755)  # in a container image, every user can read Python
    os.chdir(root)
    linux_api.syscall(PIVOT_ROOT[platform.machine()], b".", b".")
    subprocess.run(["umount", "--lazy", "."], check=True)


def _show_limits(place: Place, root: Path) -> None:
    """Show the limits in /sys/fs/cgroup as Docker does, with the container's own group at the top."""
    groups = root / "sys/fs/cgroup"
    if place.cores:
        (groups / "cpu").mkdir(parents=True)
        linux_api.mount(str(_own_group()), str(groups / "cpu"), "none", linux_api.MS_BIND)
    if place.memory:
        (groups / "memory").mkdir(parents=True)
        (groups / "memory/memory.limit_in_bytes").write_text(str(place.memory))


def _mount_new(kind: str, where: Path, options: str) -> None:
    subprocess.run(["mount", "-t", kind, "-o", options, kind, where], check=True)


def _bind(path: Path, root: Path, *, read_only: bool = False) -> None:
    """Make a file or folder of this machine visible at the same path under the new root."""
    where = str(root / path.relative_to("/"))
    linux_api.mount(str(path), where, "none", linux_api.MS_BIND)
    if read_only:
        linux_api.mount("none", where, "none", linux_api.MS_BIND | linux_api.MS_REMOUNT | linux_api.MS_RDONLY)


def _hide_parts_of_proc(root: Path) -> None:
    """Hide parts of /proc as Docker does. Then processes in new namespaces cannot mount their own /proc, either."""
    for path in filter(os.path.exists, MASKED):
        linux_api.mount("/dev/null", f"{root}{path}", "none", linux_api.MS_BIND)
    for path in filter(os.path.exists, READ_ONLY):
        _bind(Path(path), root, read_only=True)


def _refuse(place: Place) -> None:
    """Install a filter for the system calls that the container does not allow."""
    machine = platform.machine()
    refused = dict.fromkeys((*OTHER_CALLS[machine], *NEW_CALLS), errno.EPERM) | {CLONE3: errno.ENOSYS}
    steps = seccomp.prologue()
    if not place.namespaces:
        refused |= dict.fromkeys(NAMESPACE_CALLS[machine], errno.EPERM)
        clone = syscall_allowlist.number_of("clone")
        steps.append(seccomp.for_syscall(clone, *seccomp.refuse_flags(0, NEW_NAMESPACES), seccomp.ALLOW))
    if SYS_PTRACE not in place.capabilities and not place.namespaces:  # only Docker refuses these calls
        refused |= dict.fromkeys(TRACE_CALLS[machine], errno.EPERM)
    if place.landlock:
        refused |= dict.fromkeys(LANDLOCK, place.landlock)
    steps += [seccomp.for_syscall(number, seccomp.refuse(error)) for number, error in refused.items()]
    seccomp.load(b"".join([*steps, seccomp.ALLOW]))


# --- limits of CPU time and memory -----------------------------------------------------------------------------------


def _own_group() -> Path:
    """Return this process's control group for CPU time."""
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    return CPU_GROUPS / next(line for line in lines if ":cpu" in line).rpartition(":/")[2]


@contextmanager
def _shared(cores: float) -> Iterator[Path]:
    """Make a control group that may use this many processors."""
    group = CPU_GROUPS / f"lab-place-{os.getpid()}"
    group.mkdir()
    try:
        (group / "cpu.cfs_period_us").write_text(str(PERIOD))
        (group / "cpu.cfs_quota_us").write_text(str(int(cores * PERIOD) or -1))
        yield group
    finally:
        group.rmdir()


def _held(group: Path) -> int:
    """Return the bytes of memory that the processes of a group use. Shared memory counts once."""
    held = 0
    for process in (group / "cgroup.procs").read_text().split():
        with contextlib.suppress(OSError):  # the process has just ended
            lines = Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
            held += sum(1024 * int(line.split()[1]) for line in lines if line.startswith(("Pss_Anon", "Pss_Shmem")))
    return held


def _wait(process: int, group: Path, memory: int) -> int:
    """Wait for process 1, and return its exit status. If the container uses too much memory, kill it."""
    most = 0
    while not (ended := os.waitpid(process, os.WNOHANG))[0]:
        if memory:
            most = max(most, _held(group))
            if most > memory:
                process_control.kill(process)
        time.sleep(LOOK_EVERY)
    if memory:
        print(f"{most / 2**20:.0f} MiB of memory were used at most", file=sys.stderr)
    return os.waitstatus_to_exitcode(ended[1])


def main() -> int:
    """Run a command in an imitated container or machine, and return its exit status."""
    name, folder, *command = sys.argv[1:]
    place = PLACES[name]
    linux_api.unshare(linux_api.CLONE_NEWPID)
    with tempfile.TemporaryDirectory() as scratch, _shared(place.cores) as group:
        first = os.fork()
        if first == 0:  # process 1 of the container, which only waits for its own child
            process_control.die_with_parent(0)
            (group / "cgroup.procs").write_text("0")
            linux_api.unshare(linux_api.CLONE_NEWNS | linux_api.CLONE_NEWIPC)
            child = os.fork()
            if child == 0:
                enter(place, Path(scratch), Path(folder), command)
            os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) & 0xFF)
        return _wait(first, group, place.memory)


if __name__ == "__main__":
    sys.exit(main())
