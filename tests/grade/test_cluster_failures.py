"""A Dask cluster changes during the grading. The cluster runs in this process, and its jobs run no tests."""

import logging
import shutil
import sys
import threading
from types import SimpleNamespace

import msgspec
import pytest
from distributed import LocalCluster

from labs.course import ENVIRONMENT_VARIABLE, inherited_course
from labs.grade import running
from labs.grade.running import dask_cluster, grader
from labs.grade.running.job import GradingJob, GradingResult
from labs.handout.new_lab import new_lab
from labs.support.exit_status import BadUsage


class Grading:
    """Grades the submissions a, b and c. After the first result, `accident` happens before another job can end."""

    def __init__(self, cluster, files):
        self.cluster = cluster
        self.files = files
        self.version = "new"
        self.started = []
        self.graded = []
        self.has_happened = threading.Event()

    def run(self, accident):
        self.accident = accident
        jobs = [(SimpleNamespace(folder=name), job_of(name)) for name in "abc"]
        dask_cluster.run(inherited_course(), self.cluster.scheduler_address, jobs, self)

    def start(self, _course, job, *_folders):
        if self.started:
            assert self.has_happened.wait(60)
        self.started.append(job.id)
        return SimpleNamespace(poll=lambda: GradingResult("graded", "", [], 0.0))

    def folder(self, _work):
        return self.files

    def on_started(self, _work, _run):
        pass

    def finish(self, work, _result, _slot):
        self.graded.append(work.folder)
        if len(self.graded) == 1:
            self.accident()
            self.has_happened.set()
        return False

    def lose_worker(self):
        (worker,) = self.cluster.workers.values()
        self.cluster.sync(worker.close, executor_wait=False)

    def replace_worker(self, version="new"):
        self.lose_worker()
        self.version = version
        self.cluster.scale(2)


def job_of(student):
    return GradingJob(student, [], 1, None, 10.0, None, False, "all", 1.0)


@pytest.fixture
def grading(tmp_path, monkeypatch):
    (tmp_path / "roles.py").touch()
    loopback = {"host": "127.0.0.1", "protocol": "tcp", "dashboard_address": None}
    status_pages = {"scheduler_kwargs": {"dashboard_address": "127.0.0.1:0"}, "worker_dashboard_address": None}
    with LocalCluster(n_workers=1, threads_per_worker=1, processes=False, **loopback, **status_pages) as cluster:
        grading = Grading(cluster, tmp_path)
        monkeypatch.setattr(dask_cluster, "RunningJob", grading.start)
        monkeypatch.setattr(dask_cluster, "identity", lambda _course: grading.version)
        monkeypatch.setattr(dask_cluster, "POLL_INTERVAL", 0.02)
        yield grading


def test_finished_work_does_not_run_again_when_its_worker_dies(grading):
    grading.run(grading.replace_worker)
    assert sorted(grading.graded) == ["a", "b", "c"]
    assert grading.started.count(grading.graded[0]) == 1


def test_a_worker_that_joins_with_other_tests_gives_no_grade(grading):
    with pytest.raises(BadUsage, match=r"worker at tcp://127.0.0.1:\d+ has another version.* the same command again"):
        grading.run(lambda: grading.replace_worker("old"))
    assert len(grading.graded) == 1


def test_the_loss_of_all_workers_ends_the_grading(grading, monkeypatch):
    monkeypatch.setattr(dask_cluster, "WORKER_TIMEOUT", 0.1)
    with pytest.raises(BadUsage, match=r"has no workers.* the same command again"):
        grading.run(grading.lose_worker)
    assert len(grading.graded) == 1


def test_the_loss_of_the_scheduler_ends_the_grading(grading):
    def lose_scheduler():
        grading.lose_worker()
        grading.cluster.close()

    with pytest.raises(BadUsage, match=r"scheduler at \S+ is lost.* the same command again"):
        grading.run(lose_scheduler)
    assert not logging.getLogger("distributed.client").isEnabledFor(logging.ERROR), "it would print a traceback"
    assert len(grading.graded) == 1


@pytest.mark.parametrize(
    ("name", "addition"),
    [
        ("test_queue.py", "LIMIT = 3\n"),
        ("manifest.toml", '[[parameters]]\nname = "limit"\ndefault = 3\nmeaning = "A limit."\n'),
    ],
)
def test_a_worker_notices_that_its_course_changes_during_a_job(tmp_path, monkeypatch, name, addition):
    def poll():
        with (tmp_path / "queue" / name).open("a") as file:
            file.write(addition)
        return GradingResult("graded", "", [], 0.0)

    new_lab(tmp_path / "queue")
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(tmp_path / "queue"))
    monkeypatch.setattr(dask_cluster, "RunningJob", lambda *_: SimpleNamespace(poll=poll))
    monkeypatch.setattr(dask_cluster, "_is_wanted", lambda: None)
    shutil.make_archive(tmp_path / "sent", "gztar", tmp_path / "queue/solution")
    archive = (tmp_path / "sent.tar.gz").read_bytes()
    with pytest.raises(BadUsage, match="another course"):
        dask_cluster.work_on(dask_cluster.own_identity(), msgspec.json.encode(job_of("a")), archive)


def test_without_dask_the_advice_is_to_install_the_clone(monkeypatch):
    monkeypatch.delattr(running, "dask_cluster")
    monkeypatch.setitem(sys.modules, dask_cluster.__name__, None)
    with pytest.raises(BadUsage, match=r"needs Dask.* clone again as '\.\[grading,cluster\]'"):
        grader._import_dask_cluster()
