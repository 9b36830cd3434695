"""`lab grade` starts no more submissions than the CPUs have room for."""

from types import SimpleNamespace

import pytest

from labs.grade.running import local


class SimulatedMachine:
    """Runs jobs of one minute each on a virtual clock. It is crowded if `room` jobs run."""

    def __init__(self, room):
        self.room = room
        self.now = 0.0
        self.running = self.most = self.finished = 0

    def sleep(self, seconds):
        self.now += seconds

    def begin(self, work, job, slot):
        self.running += 1
        self.most = max(self.most, self.running)
        end = self.now + 60
        return SimpleNamespace(poll=lambda: "result" if self.now >= end else None, attempts=[])

    def progress(self, work, attempts):
        pass

    def finish(self, work, result, slot):
        self.running -= 1
        self.finished += 1
        return False


@pytest.mark.parametrize(("room", "is_paced", "most"), [(100, True, 12), (7, True, 7), (0, True, 4), (0, False, 12)])
def test_the_number_of_jobs_follows_the_room_on_two_cores(monkeypatch, room, is_paced, most):
    machine = SimulatedMachine(room)
    monkeypatch.setattr(local, "time", SimpleNamespace(monotonic=lambda: machine.now, sleep=machine.sleep))
    monkeypatch.setattr(local, "cores", lambda: 2)
    monkeypatch.setattr(local, "is_overloaded", lambda: machine.running >= machine.room)
    local.run([(None, None)] * 30, 12, machine, local.JobThrottle() if is_paced else None)
    assert (machine.most, machine.finished) == (most, 30)
