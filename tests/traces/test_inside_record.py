"""A report has only the lines of code that it can show."""

import gzip

import msgspec

from labs.traces.inside_record import InsideRecord, ProcessView, RowView, SourceFile, Step, for_report


def test_a_report_has_the_lines_near_those_that_ran_and_short_gaps(tmp_path):
    step = Step("Ping", True, 0, 0, [(0, 10), (0, 19), (0, 29), (1, 1)], [], [], [], "")
    files = [SourceFile(name, [str(number) for number in range(1, 41)]) for name in ("a.py", "b.py")]
    InsideRecord(rows=[RowView("1", [ProcessView("vs", [step], "")], "vs")], files=files).write(tmp_path)
    record = msgspec.json.decode(gzip.decompress(for_report(tmp_path)), type=InsideRecord)
    shown = [[int(line) for line in file.lines if line is not None] for file in record.files]
    assert shown == [[*range(8, 22), *range(27, 32)], [1, 2, 3]]
    assert [len(file.lines) for file in record.files] == [40, 40]
