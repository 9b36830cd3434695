"""Run whole terms with made-up results. After each command, the grades must be those of a simple model.

The model knows only the facts: each student's newest work and its day, the corrections, and the points. It does not
know the commands. So the same facts give the same grades however they were split over commands, one student's work
changes no grade outside the team, a timeout adds no points, and nobody gets 0 for another reason than their work.

The commands are typed, and each must keep the four `laws`. Staff also make slips, and take them back as they are told.
They forget the teams, leave questions open, type grades into the gradebook, skip an import, give an old roster again,
and correct a hidden test. At the end, each cell of the gradebook has the model's grade, or the one that they typed.
A `TiredTerm` has no model, so anything can happen in it. Only the laws must hold.
"""

import json
import re
import shutil
import sys
import zipfile
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from labs.support.exit_status import BadUsage
from tests.grade import laws, platforms
from tests.grade.office import DUE, LONG, NAMES, OUT, Code, Office, claim, read, write

STUDENTS = ("ann", "bob", "cem", "dan")
TERMS = 36
"""The number of random terms of each kind."""
GRADEBOOK = "Student,ID,Section,team,viewservice (1),Lab 1 (2)\nPoints Possible,,,,20,100\n"

codes = st.builds(Code, st.lists(st.integers(0, 3), max_size=2), st.sampled_from([4, 4, 3, 1]), st.booleans())
quick_codes = st.builds(Code, st.lists(st.integers(0, 2), max_size=2), st.just(4), st.just(False))
students = st.sampled_from(STUDENTS)
rosters = st.sampled_from(["fresh", "fresh", "old", "none"])
handouts = st.sampled_from([{}, {}, {"points": {"lab1": 50}}, {"edition": "mit2015"}])
decisions = st.sampled_from(
    [
        *(f"--extension {each}" for each in ("0", "2", "2026-03-06", "2025-03-06", "2099-01-15")),
        *(f"--handed-in {each}" for each in ("2026-03-01", "2026-03-05", "none")),
        *(f"--add {each}" for each in ("-1 --reason late", "15% --reason report", "0 --reason Report")),
        *("--choose 1", "--choose 2", "--hand-ins", "--accept choices", "--accept zero", "--accept grade", ""),
    ]
)
leftovers = st.sampled_from(
    [
        *(f"--due {each}" for each in ("2026-02-10", "2026-03-28", "none")),
        *("--late-penalty 1.5", "--late-penalty 25%", "--late-penalty 40%earned"),
        *("--late-days 1", "--handed-in 2026-02-11"),
    ]
)


class Term(Office, RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.teams = {"ann": "red", "bob": "red", "cem": "", "dan": ""}
        self.work = {}
        """The code that counts for each student without a team, and for each team."""
        self.shares = {}
        """The share of the maximum that each correction adds, by student and reason."""
        self.of_team = {}
        """The same for the corrections that were made for team red."""
        self.points = self.points_today
        self.late_folders = 0
        self.day, self.days, self.extensions = 0, {}, {}
        """Today, the day of the work that counts, and each student's due date, all in days after the due date."""
        self.penalty, self.base = 0, ""
        self.dropped = set()
        self.gradebook, self.typed = {}, {}
        """The cells that staff have imported into the gradebook, and the numbers that they have typed over them."""
        self.keeps, self.skips_import, self.answers_at_once = True, False, True
        """Whether staff stand by a typed number, leave out the next import, and confirm a 0 or a timeout at once."""
        self.confirmed = set()
        """The students whose missing or unfinished work staff have accepted, each with that work."""
        self.class_is_lenient = False
        self.outliers = []
        """The students who had another version of the hidden test than the rest of the class."""

    def teardown(self):
        with self.stack:
            if self.work and not sys.exception():
                self.end_of_term()

    # --- the model

    def owner(self, student):
        return self.teams[student] or student

    def members(self, student):
        return [each for each in STUDENTS if self.owner(each) == self.owner(student)]

    def expected(self, student):
        code, maximum = self.work.get(self.owner(student), Code([], 0, is_slow=False)), sum(self.points)
        passed = set(range(code.finishes)) - (set(code.fails) - {3} if self.class_is_lenient else set(code.fails))
        earned = sum(self.points[number] for number in passed)
        earned = earned if 3 in passed else min(earned, maximum / 2)
        late = max(0, self.days.get(self.owner(student), 0) - self.extensions.get(student, 0))
        earned = max(0, earned - late * self.penalty * (earned if self.base else maximum))
        return max(0, earned + maximum * sum(share for (name, _), share in self.shares.items() if name == student))

    def with_work(self, student):
        return student, str(self.work.get(self.owner(student)))

    def must_be_pending(self, student):
        code = self.work.get(self.owner(student))
        is_unfinished = code is None or code.finishes < len(NAMES)
        return student in self.outliers or (is_unfinished and self.with_work(student) not in self.confirmed)

    def check(self, said):
        """Compare the terminal and all files with the model. The laws check that a pending grade is in none."""
        maximum, out = sum(self.points), Path("out")
        found = {name: grade.points for name, grade in laws.seen().items() if grade.points is not None}
        assert found == pytest.approx({student: self.expected(student) for student in found}, abs=0.02)
        assert not any(map(self.must_be_pending, found))
        table = {row["id"]: row["points"] for row in laws.table("grades.csv")}
        for student, points in found.items():
            score = json.loads((out / f"gradescope/{student}.json").read_text())["score"]
            assert float(table[student]) == score == points
            assert f"<b>{points:g}</b><span>of {maximum} points" in (out / f"students/{student}.html").read_text()
            assert re.search(rf"{student}\.html.*?<b>{points:g}</b>", (out / "index.html").read_text(), re.DOTALL)
        with_work = [name for name in STUDENTS if self.owner(name) in self.work and name not in self.dropped]
        for student in with_work:  # a later regrade would use these files
            assert read(out / "submissions" / student) == self.work[self.owner(student)]
        if handed_in := [found[student] for student in with_work if student in found]:
            span = f"{min(handed_in):g} to {max(handed_in):g}"
            assert f"<b>{span}</b>" in (out / "index.html").read_text()
            assert "median" not in said or f"{span} of {maximum} points" in said

    def import_grades(self, said):
        """Import the file, if there is one. Each cell that changes must have been announced."""
        rows = [row for row in laws.table("import.csv") if row["ID"]]
        assert not rows or re.search(rf"(?m)^{len(rows)} grades? go", said)
        for row in rows:
            student, old, new = row["ID"], self.gradebook.get(row["ID"]), row["viewservice (1)"]
            assert "Lab 1 (2)" not in row, "a part of a lab must not overwrite the lab's column"
            assert student not in self.typed
            assert laws.seen()[student].points is not None
            assert old is None or f"Replaced for {student}: {old} -> {new}" in said
            if not self.skips_import:
                self.gradebook[student] = f"{float(new):.5f}"
        self.skips_import = self.skips_import and not rows

    # --- commands

    def command(self, line, interrupt=None):
        """Type a command, and import its file. Give each correction of team red to today's members."""
        self.jobs_until_interrupt = interrupt
        said = self.lab(line, None)
        if "--dry-run" in line:
            return
        self.import_grades(said)
        while answer := re.search(r"if exactly today's members have it: .*", said):
            said = self.follow(answer[0], None)
        while answers := re.findall(r"if it is for something else: lab (.*)", said):
            # The laws have just been checked for each answer. An answer does not print the other questions again.
            said = "".join(self.run(answer)[1] for answer in answers)
        self.check(said)
        if answers := [*self.answers()]:
            self.check("".join(self.run(f"regrade out {answer}")[1] for answer in answers))

    def answers(self):
        """Yield the options that answer the open questions. Any other question is a false alarm."""
        if self.outliers:
            self.outliers, self.class_is_lenient = [], self.is_lenient
            yield "--only outdated"
        for student, grade in laws.seen().items():
            for question in grade.questions:
                if "the gradebook has" in question:
                    assert student in self.typed
                    yield f"--student {student} --gradebook {'keep' if self.keeps else 'replace'}"
                    if not self.keeps:
                        self.gradebook[student] = self.typed.pop(student)
                elif "another version" not in question:
                    assert re.match(r"no work was found|\d of 4 tests did not run", question)
                    assert self.work.get(self.owner(student), Code([], 0, False)).finishes < len(NAMES)
                    if self.answers_at_once:
                        self.confirmed.add(self.with_work(student))
                        yield f"--student {student} --accept {'zero' if 'no work' in question else 'results'}"

    def end_of_term(self):
        """Staff do what they are told until the gradebook has everything."""
        self.answers_at_once, self.skips_import = True, False
        for _ in range(3):  # for the open questions, for those about typed numbers, and for the import
            self.write_list()
            status, said = self.run("grade --out out --roster list.csv")
            self.import_grades(said)
            if status == 0:
                break
            for answer in [*self.answers()]:
                self.run(f"regrade out {answer}")
        assert status == 0, said
        cells = self.gradebook | self.typed
        for student in set(STUDENTS) - self.dropped:
            right = self.typed.get(student, 20 * self.expected(student) / sum(self.points))
            assert float(cells[student]) == pytest.approx(float(right), abs=0.05)

    def write_list(self, file="list.csv", has_teams=True):
        """Export the gradebook. Staff add the column of the teams."""
        cells = self.gradebook | self.typed
        present = [name for name in STUDENTS if name not in self.dropped]
        lines = [*GRADEBOOK.splitlines(), *(f"{n},{n},1,{self.teams[n]},{cells.get(n, '')},95" for n in present)]
        rows = [line.split(",") for line in lines]
        Path(file).write_text("".join(",".join(row if has_teams else row[:3] + row[4:]) + "\n" for row in rows))

    def grade(self, source, options="", roster="fresh", interrupt=None):
        if roster == "fresh":
            self.write_list()
        option = "" if roster == "none" else "--roster list.csv"
        self.command(f"grade '{source}' --out out -n 1 --workers 1 {option} {options}", interrupt)

    def regrade(self, options="", interrupt=None):
        runs_tests = not re.search("--(add|corrections|points|late-penalty)", options)
        self.command(f"regrade out {'-n 1' if runs_tests else ''} {options}", interrupt)

    def slip(self, line):
        """Type a wrong command. If it is not refused, take it back."""
        try:
            said = self.lab(line, None)
        except BadUsage:
            return
        assert "No command brings back" not in said
        for command in re.findall("to undo: lab (.*)", said):
            _, said = self.run(command)
        self.check(said)

    def upload(self, student, code):
        """Hand in on Blackboard, whose download has all attempts."""
        write(
            Path(f"class/Lab_{student}_attempt_2026-03-{1 + self.day:02}-12-00-00_lab"), code, f"{student} {self.day}"
        )
        self.work[self.owner(student)], self.days[self.owner(student)] = code, self.day

    @initialize(
        first=codes,
        others=st.dictionaries(st.sampled_from(["cem", "dan"]), codes),
        interrupt=st.none() | st.integers(0, 2),
        forgets_teams=st.booleans(),
        answers_at_once=st.booleans(),
    )
    def deadline(self, first, others, interrupt, forgets_teams=False, answers_at_once=True):
        self.answers_at_once = answers_at_once
        for student, code in {"ann": first, **others}.items():
            self.upload(student, code)
        options = f"--due '2026-03-01 Europe/Berlin' --seconds {LONG} --lab viewservice --patience 2"
        options += f" {self.hide_last_test()}"
        if forgets_teams:
            self.write_list(has_teams=False)
            self.import_grades(self.lab(f"grade class --out out --roster list.csv {options}", 3))
            assert "bob" not in self.gradebook, "his partner has handed in the work"
            self.write_list(has_teams=False)
            Path("teams.csv").write_text("id,team\nann,red\nbob,red\n")
            self.grade("class", "--roster teams.csv", "old")
        self.grade("class", options, interrupt=interrupt)
        self.correction("ann", -10, "team", "t")

    @rule(student=students, code=codes, roster=rosters, interrupt=st.none() | st.just(0), reuses=st.booleans())
    def late_work(self, student, code, roster, interrupt=None, reuses=False):
        if student in self.dropped:
            return
        self.late_folders += 1
        self.days[self.owner(student)] = self.day = self.day + 1
        folder = Path("late" if reuses else f"late-{self.late_folders}")
        shutil.rmtree(folder, ignore_errors=True)
        write(folder / student, code)
        (folder / student / "lab1_pbservice/attempt.py").write_text(str(self.late_folders))
        self.work[self.owner(student)] = code
        self.grade(folder, f"--handed-in '2026-03-{1 + self.day:02} 12:00'", roster, interrupt)

    @rule(code=st.none() | codes, mailed=st.none() | codes)
    def new_download(self, code, mailed):
        """It has another name, the old attempts, and perhaps a new one. Mailed work may have come before it."""
        if mailed:
            self.late_work("bob", mailed, "none")
        self.day += 1
        if code:
            self.upload("ann", code)
        self.grade(shutil.copytree("class", f"class ({self.day})"))

    @rule(student=students)
    def work_of_another_lab(self, student):
        if self.owner(student) in self.work.keys() - self.dropped:
            self.day += 1
            write(Path(f"other-{self.day}", student), Code([], 0, is_slow=False), package="lab2_kvpaxos")
            self.grade(f"other-{self.day}")

    @rule()
    def fresh_export(self):
        """It lacks the column that staff have added."""
        self.write_list("fresh.csv", has_teams=False)
        self.command("grade class --out out --roster fresh.csv")

    @rule()
    def drop_or_come_back(self):
        self.dropped ^= {"cem"}
        self.grade("class")

    @rule(
        percent=st.sampled_from([0, 5, 10]),
        student=students,
        days=st.integers(0, 2),
        base=st.sampled_from(["", "earned"]),
    )
    def penalty_and_extension(self, percent, student, days, base=""):
        self.penalty, self.base, self.extensions[student] = percent / 100, base, days
        self.regrade(f"--late-penalty {percent}%{base} --student {student} --extension {days}")

    @rule(roster=rosters)
    def first_command_again(self, roster):
        self.grade("class", roster=roster)

    @precondition(lambda self: not self.dropped)
    @rule(student=students, fails=st.sampled_from([[3], [3], []]), roster=rosters)
    def late_work_after_a_corrected_hidden_test(self, student, fails, roster):
        self.correct_hidden_test()
        if any(code.finishes == len(NAMES) for owner, code in self.work.items() if owner != self.owner(student)):
            self.outliers = self.members(student)
        else:
            self.class_is_lenient = self.is_lenient
        self.late_work(student, Code(fails, len(NAMES), False), roster)

    @precondition(lambda self: "dan" not in self.work and not self.teams["dan"])
    @rule(code=st.none() | codes)
    def new_partner(self, code):
        """The new list comes with the first submissions, or with late work of somebody else."""
        self.teams["dan"] = "red"
        self.repeat_for_team("dan")
        if code is None or self.dropped:
            self.grade("class")
        else:
            self.late_work("cem", code, "fresh")

    def repeat_for_team(self, newcomer):
        """Staff follow the advice about each correction that the newcomer lacks."""
        for (_, reason), share in [*self.of_team.items()]:
            if share and (newcomer, reason) not in self.shares:
                self.shares |= (repeated := {(each, reason): share for each in self.members(newcomer)})
                self.of_team |= repeated

    @rule(student=students, code=codes, interrupt=st.none() | st.just(0))
    def staff_correct_the_files(self, student, code, interrupt):
        if self.owner(student) in self.work:
            for member in self.members(student):
                Path("out/submissions", member, "lab1_pbservice/roles.py").write_text(
                    json.dumps([code, self.owner(student)])
                )
            self.regrade(f"--student {student} --dry-run")
            self.work[self.owner(student)] = code
            self.regrade(f"--student {student}", interrupt)

    @rule(
        student=students,
        percent=st.sampled_from([-10, 0, 25]),
        reason=st.sampled_from("xXy"),
        how=st.sampled_from("t%pf"),
    )
    def correction(self, student, percent, reason, how):
        """Correct in percent, in points, for the team, or from a file."""
        team = self.teams[student] if how == "t" else ""
        new = {(each, reason.lower()): percent / 100 for each in (self.members(student) if team else [student])}
        self.shares |= new
        self.of_team |= new if team else dict.fromkeys(new, 0)
        if how == "f":
            Path("corrections.csv").write_text(f"Student;Add;Reason\r\n{student};{percent},0 %;{reason}\r\n")
            self.regrade("--corrections corrections.csv")
        else:
            who = f"--team {team}" if team else f"--student {student}"
            amount = percent * sum(self.points) / 100 if how == "p" else f"{percent}%"
            self.regrade(f"{who} --add {amount} --reason {reason}")

    @rule(points=st.lists(st.integers(1, 40), min_size=4, max_size=4), how=st.sampled_from(["later", "points", "runs"]))
    def new_points(self, points, how):
        self.points_today = points
        if how != "later":
            self.points = points
            self.regrade("--points" if how == "points" else "")

    @rule(
        keyword=st.sampled_from(NAMES),
        only=st.sampled_from(["", "--only failed", "--only not-run"]),
        best=st.sampled_from(["", "--best"]),
    )
    def regrade_some_tests(self, keyword, only, best):
        self.regrade(f"-k {keyword} {only} {best}")

    @rule(student=students, keeps=st.booleans(), roster=rosters)
    def grade_typed_after_an_appeal(self, student, keeps, roster="fresh"):
        """Staff type over an imported grade. Only a fresh roster shows that."""
        if student in self.gradebook and self.owner(student) in self.work:
            self.day += 1
            self.typed[student], self.keeps = str(50 + self.day), keeps  # a new number, which no grade can have
            self.grade("class", roster=roster)

    @rule(student=students, code=codes)
    def late_work_whose_import_is_skipped(self, student, code):
        self.skips_import = True
        self.late_work(student, code, "fresh")

    # --- slips

    @precondition(lambda self: not self.dropped)  # questions about a student who has left wait until they are back
    @rule(number=st.integers(0, 3), by_hand=st.booleans())
    def wrong_test_that_is_fixed_later(self, number, by_hand):
        """Meanwhile, staff give the points back, by hand or with the printed undo."""
        regrade = f"regrade out -k {NAMES[number]}"
        self.wrong_tests = [number]
        _, said = self.run(regrade)
        for command in re.findall("to undo: lab (.*)", said):
            self.run(f"{command} --reason 'wrong test' --add 0.5" if by_hand else command)
        self.wrong_tests = []
        said = self.lab(regrade, None)
        for command in re.findall("to remove it: lab (.*(?:wrong test|before the regrade).*)", said):
            self.run(command)
        self.command("grade --out out")

    @precondition(lambda self: not self.dropped)
    @rule(has_this_lab=st.booleans(), due=st.sampled_from(["", "--due 2026-03-28"]))
    def next_lab_into_this_folder(self, has_this_lab, due):
        """The download may also have this lab, because students hand in all their labs together."""
        self.day += 1
        for student in STUDENTS:
            folder = Path(f"next-{self.day}/Lab_{student}_attempt_2026-03-27-12-00-00_lab")
            if student == "ann" or not self.teams[student]:
                write(folder, Code([], 4, is_slow=False), package="lab2_kvpaxos")
                if has_this_lab:
                    write(folder, Code([], 4, is_slow=False))
        with pytest.raises(BadUsage, match="use a new --out"):
            self.lab(f"grade next-{self.day} --out out {due}")

    @rule(option=st.sampled_from(["--due 2026-02-10", "--due 2026-03-28", "--late-penalty 3", "--late-days 0"]))
    def option_of_the_last_lab(self, option):
        self.slip(f"grade class --out out {option}")


class TiredTerm(Office, RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.teams = {"ann": "red", "bob": "blue", "cem": "", "dan": "blue"}
        self.uploads = []
        self.time = datetime(2026, 3, 1, 9, 14)
        self.typed, self.said = [], ""

    def type(self, line):
        self.typed.append(line)
        with suppress(BadUsage):
            self.said = self.lab(line, None)
            self.check_feedback()

    def check_feedback(self):
        """These downloads of Moodle are from single students. Each must get their own page, of a settled grade."""
        if self.platform is platforms.moodle and Path("out/feedback.zip").exists():
            with zipfile.ZipFile("out/feedback.zip") as archive:
                for path in archive.namelist():
                    student = path.split("_")[1]
                    assert archive.read(path) == Path(f"out/students/{student}.html").read_bytes()
                    assert laws.seen()[student].grade
                    assert not laws.seen()[student].questions

    def upload(self, student, code, teammates=()):
        self.time += timedelta(hours=31)
        self.uploads.append(platforms.Upload(student, len(self.uploads) + 1, self.time, code, teammates))

    def grade_download(self, name="class", options="", has_list=True):
        platforms.download(self.platform, name, self.uploads)
        if has_list:
            platforms.class_list(self.platform, self.teams, self.uploads)
        self.type(f"grade {name} {OUT} {'--roster list.csv' if has_list else ''} {options}")

    @initialize(platform=st.sampled_from(platforms.PLATFORMS), first=st.lists(quick_codes, min_size=3, max_size=3))
    def first_download(self, platform, first):
        self.platform = platform
        if platform is platforms.gradescope:  # its teams are in the download
            self.teams = dict.fromkeys(self.teams, "")
        self.upload("bob", first[0], ("dan",))
        self.upload("cem", first[1])
        self.upload("ann", first[2])
        self.grade_download(options=DUE)

    @rule(
        student=students,
        partner=st.none() | students,
        code=quick_codes,
        is_renamed=st.booleans(),
        has_list=st.booleans(),
    )
    def new_upload(self, student, partner, code, is_renamed, has_list):
        self.upload(student, code, (partner,) if partner else ())
        self.grade_download(f"class-{len(self.uploads)}" if is_renamed else "class", has_list=has_list)

    @rule(student=students, data=st.data(), has_list=st.booleans())
    def upload_of_the_same_files(self, student, data, has_list):
        original = data.draw(st.sampled_from(self.uploads))
        self.upload(student, original.code)
        self.uploads[-1] = self.uploads[-1]._replace(copy_of=original.copy_of or original.number)
        self.grade_download(has_list=has_list)

    @rule(student=students, team=st.sampled_from(["red", "blue", ""]))
    def other_team(self, student, team):
        self.teams[student] = team
        self.grade_download()

    @rule(student=students, code=quick_codes, has_time=st.booleans(), chosen=handouts)
    def mailed_work(self, student, code, has_time, chosen):
        """All of it goes into one folder. It may be from a handout with other choices."""
        self.time += timedelta(hours=31)
        write(Path("mailed", platforms.id_of(student)), code, str(self.time))
        claim(Path("mailed", platforms.id_of(student)), **chosen)
        self.type(f"grade mailed --out out {f'--handed-in {self.time.date()}' if has_time else ''}")

    @rule(
        who=st.sampled_from(["--team red", "--team blue", *(f"--student {each}" for each in STUDENTS)]), what=decisions
    )
    def decision(self, who, what):
        self.type(f"regrade out {who} {what}")

    @rule(command=st.sampled_from(["grade class --out out", "regrade out"]), option=leftovers, is_dry=st.booleans())
    def option_of_the_last_lab(self, command, option, is_dry):
        self.type(f"{command} {option} {'--dry-run' if is_dry else ''}")

    @rule(options=st.sampled_from(["", "--due 2026-03-28", "--due 2026-03-28 --lab viewservice"]))
    def next_lab_into_this_folder(self, options):
        """Students hand in all their labs together."""
        for student in ("ann", "bob", "cem"):
            folder = Path(f"next/Lab_{platforms.id_of(student)}_attempt_2026-03-27-12-00-00_lab")
            write(folder, Code([], 4, is_slow=False))
            write(folder, Code([], 4, is_slow=False), package="lab2_kvpaxos")
        self.type(f"grade next --out out {options}")

    @rule(data=st.data())
    def earlier_command(self, data):
        self.type(data.draw(st.sampled_from(self.typed)))

    @precondition(lambda self: "lab regrade" in self.said)
    @rule(data=st.data())
    def printed_command(self, data):
        self.type(data.draw(st.sampled_from(re.findall("lab (regrade .*)", self.said))))


@pytest.mark.long
@pytest.mark.parametrize("term", [Term, TiredTerm])
@pytest.mark.slow
def test_whole_terms(term):
    """A term has ten steps, so a failure is short enough without shrinking, which would take minutes."""
    options = settings(max_examples=TERMS, stateful_step_count=10, deadline=None, phases=[Phase.generate])
    run_state_machine_as_test(term, settings=options)


@pytest.mark.slow
def test_a_term_with_the_steps_that_once_gave_wrong_grades():
    """Random terms need not contain these."""
    term = Term()
    with term.stack:
        term.deadline(Code([0], 4, False), {"cem": Code([1], 4, False)}, None)
        term.new_download(None, mailed=Code([], 4, False))
        term.work_of_another_lab("ann")
        term.new_partner(None)
        term.drop_or_come_back()
        term.fresh_export()
        term.penalty_and_extension(10, "ann", 1)
        term.end_of_term()


@pytest.mark.slow
def test_a_term_of_staff_in_a_hurry():
    term = Term()
    with term.stack:
        term.deadline(Code([3], 4, False), {"cem": Code([3], 4, False)}, None, True, answers_at_once=False)
        term.grade_typed_after_an_appeal("cem", keeps=True, roster="old")
        term.late_work_whose_import_is_skipped("dan", Code([1], 3, False))
        term.late_work_after_a_corrected_hidden_test("dan", [3], "old")
        term.end_of_term()
        assert [float(cell) for cell in (term.gradebook | term.typed).values()] == [18, 51, 18, 20]


def test_a_term_with_numbers_from_staff():
    term = Term()
    with term.stack:
        term.deadline(Code([0], 4, False), {"cem": Code([1], 4, False)}, None)
        term.wrong_test_that_is_fixed_later(0, by_hand=False)
        term.grade_typed_after_an_appeal("cem", keeps=True)
        term.correction("ann", 25, "x", "p")
        term.end_of_term()


@pytest.mark.slow
def test_a_term_with_numbers_from_staff_for_a_whole_team():
    term = Term()
    with term.stack:
        term.deadline(Code([3, 2], 3, False), {}, None)
        term.grade_typed_after_an_appeal("ann", keeps=True)
        term.grade_typed_after_an_appeal("bob", keeps=True)
        term.staff_correct_the_files("ann", Code([], 4, False), None)
        term.option_of_the_last_lab("--late-days 0")
