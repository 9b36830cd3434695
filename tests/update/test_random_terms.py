"""A stateful test with real git: staff publish releases, while two partners edit, pull, update and merge.

After each step, a clone is intact, or `lab` names the command that repairs it. An intact clone has all work that has
reached it, byte for byte, and the course's files of exactly one release. To keep git quick, the handout has only the
part of the harness that `./lab update` needs. A term may begin with the releases of an earlier version, whose own code
then runs the updates until today's has arrived. For a longer search, set TERMS=100.
"""

import os
import shutil
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import pytest

from labs.course import read_course
from labs.handout import build
from labs.handout.publishing import publish
from labs.support import wheels
from labs.support.files import copy_all, glob_files
from labs.support.paths import HANDOUT_WHEEL
from labs.update.conflicts import conflicted_files
from labs.update.release import Release, content_of
from tests.commands import ROOT
from tests.releases.record import HERE as RECORDED
from tests.update.repositories import append, commit, sh, update

PACKAGES = ("lab1_pbservice", "lab2_kvpaxos", "lab3_shardkv")
HARNESS = ("*", "labs/*.py", "labs/support/*.py", "labs/update/*.py")
VERSIONS = ("today", "26b0977f3", "f495d74d4")
CORRECTED = (
    *("lab", "setup.cfg", "README.md", "labs/update/install.py", "labs/support/files.py"),
    *("mine/*/README.md", "mine/*/*/server.py", "mine/*/*/clerk.py", "mine/*/roles.py"),
)
SWITCH = "mine/lab2_kvpaxos/__init__.py"
STEPS = 25


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """The files of a handout, for each version."""
    folder = tmp_path_factory.mktemp("built")
    build(read_course(""), folder / "today")
    version, files, metadata = wheels.read(folder / "today" / HANDOUT_WHEEL)
    needed = {name: content for name, content in files.items() if any(map(Path(name).full_match, HARNESS))}
    wheels.write(folder / "today" / HANDOUT_WHEEL, version, needed, metadata)
    for version in VERSIONS[1:]:
        shutil.unpack_archive(RECORDED / version / "updater.tar.xz", folder / version, filter="data")
    return folder


def correct_wheel(file, line):
    version, files, metadata = wheels.read(file)
    files["labs/update/install.py"] += line.encode()
    wheels.write(file, version, files, metadata)


@dataclass
class Clone:
    folder: Path
    files: str
    """The pattern of the files that this partner edits. The partners never conflict with each other."""
    work: dict = field(default_factory=dict)
    """For each file, the step of the latest edit that has reached this clone, and its content."""
    release: int = 1


class Term:
    def __init__(self, built, folder, random, first_version):
        self.built, self.folder, self.random = built, folder, random
        self.versions = [first_version] * random.randint(1, 3)
        """The versions of the next releases. Today's follows."""
        self.course = folder / "course"
        self.step = 0
        self.releases = {}
        self.release()
        self.is_from_template = random.random() < 0.3
        self.clones = [Clone(folder / "one", "mine/*/*/server.py"), Clone(folder / "two", "mine/*/*/[cm]*.py")]
        sh(folder, "git clone -q course one")
        if self.is_from_template:
            shutil.rmtree(folder / "one/.git")
            commit(folder / "one")
        sh(folder, "git clone -q -c merge.conflictStyle=diff3 one two")

    def release(self, _clone=None):
        """Publish other labs, with new corrections in place of the last ones, and perhaps a solution of lab 2."""
        fresh = self.folder / f"fresh{self.step}"
        labs = PACKAGES[self.random.choice([0, 0, 1]) if self.releases else 0 : len(self.releases) + 1]
        built = self.built / (self.versions.pop() if self.versions else "today")
        copy_all(glob_files(built, [*HARNESS, HANDOUT_WHEEL, *(f"mine/{lab}/**/*" for lab in labs)]), fresh)
        hidden = [*built.glob(".git*"), *built.glob("labs/.git*")]
        copy_all({file.relative_to(built): file for file in hidden}, fresh)
        if PACKAGES[2] in labs and self.random.random() < 0.7:
            (fresh / "mine/lab2_kvpaxos").rename(fresh / "lab2_kvpaxos")
            copy_all(glob_files(ROOT, ["lab2_kvpaxos/paxos/*.py"]), fresh)
        for file in glob_files(fresh, self.random.sample(CORRECTED, 4)).values():
            append(file, f"# correction {self.step}\n")
        if (fresh / HANDOUT_WHEEL).exists() and self.random.random() < 0.5:
            correct_wheel(fresh / HANDOUT_WHEEL, f"# correction {self.step}\n")
        publish(read_course(""), fresh, self.course, {})
        commit(self.course)
        published = Release.read(self.course)
        self.releases[published.number] = published

    def edit(self, clone):
        file = self.random.choice(sorted(clone.folder.glob(clone.files)))
        if self.random.random() < 0.3:
            file = file.with_name(f"new{self.step}.py")
        elif self.random.random() < 0.3 and clone is self.clones[0]:
            file = clone.folder / "README.md"
        self._write(clone, file)

    def write_report(self, clone):
        self._write(clone, clone.folder / f"mine/reports/{clone.folder.name}.md")

    def begin_lab_3(self, _clone):
        """Perhaps before its release."""
        self._write(self.clones[0], self.clones[0].folder / "mine/lab3_shardkv/shardkv/server.py")

    def switch_lab_2(self, clone):
        """To the given lab 2, or back."""
        on, off = clone.folder / SWITCH, (clone.folder / SWITCH).with_suffix(".off")
        if off.exists():
            off.replace(on)
        elif on.exists():
            on.replace(off)
        commit(clone.folder)

    def _write(self, clone, file):
        file.parent.mkdir(parents=True, exist_ok=True)
        append(file, f"# work {self.step}\n")
        clone.work[file.relative_to(clone.folder)] = (self.step, file.read_bytes())
        commit(clone.folder)

    def update(self, clone):
        update(clone.folder, self.course)
        clone.release = max(self.releases)

    def pull(self, clone):
        self._pull(clone, self.course)
        clone.release = max(self.releases)

    def merge(self, clone):
        (partner,) = (each for each in self.clones if each is not clone)
        self._pull(clone, partner.folder)
        clone.release = max(clone.release, partner.release)
        for name, edit in partner.work.items():
            clone.work[name] = max(edit, clone.work.get(name, edit))

    def _pull(self, clone, source):
        output = sh(clone.folder, f"git pull --no-rebase --allow-unrelated-histories {source} main", status=None)
        assert "fatal" not in output
        if "CONFLICT" in output and self.random.random() < 0.3:
            print("commit with the markers")
            commit(clone.folder)

    def lose_given_file(self, clone):
        roles = self.random.choice(sorted(clone.folder.glob("mine/*/roles.py")))
        content = roles.read_bytes()
        roles.unlink()
        update(clone.folder)
        assert roles.read_bytes() == content

    def check(self, clone):
        if self._wrong_official_files(clone):
            assert sh(clone.folder, "./lab test", status=2).endswith("run: ./lab update\n")
        if conflicted_files(clone.folder):  # `lab test` names the same command
            print(update(clone.folder))
        assert not self._wrong_official_files(clone)
        assert not sh(clone.folder, "git status --porcelain")
        for name, (_, content) in clone.work.items():
            if name.suffix == ".py":
                assert content_of(clone.folder / name) == content, name
            else:  # git may merge a correction into a text
                notes = {line for line in content.splitlines() if line.startswith(b"# work")}
                assert notes <= set(content_of(clone.folder / name).splitlines())
        for number in range(1, clone.release + 1):
            release = self.releases[number]
            for name in filter(release.is_student_code, release.digests):
                file = clone.folder / name
                if name == SWITCH and not file.exists():
                    file = file.with_suffix(".off")
                assert Path(name) in clone.work or release.lists(name, content_of(file)), name

    def _wrong_official_files(self, clone):
        release = self.releases[clone.release]
        official = {name for each in self.releases.values() for name in each.digests if each.is_official(name)}
        present = {name for name in official if name in release.digests or (clone.folder / name).exists()}
        return [name for name in present if not release.lists(name, content_of(clone.folder / name))]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(int(os.environ.get("TERMS", 3))))
def test_no_step_of_a_term_harms_the_work(built, tmp_path, seed):
    random = Random(seed)
    term = Term(built, tmp_path, random, VERSIONS[seed % len(VERSIONS)])
    weights = {term.release: 4, term.update: 4, term.pull: 3, term.merge: 4}
    weights |= {term.edit: 3, term.write_report: 2, term.begin_lab_3: 1, term.switch_lab_2: 2, term.lose_given_file: 1}
    for action in random.choices(list(weights), list(weights.values()), k=STEPS):
        term.step += 1
        clone = random.choice(term.clones)
        print(term.step, action.__name__, clone.folder.name)
        action(clone)
        term.check(clone)
